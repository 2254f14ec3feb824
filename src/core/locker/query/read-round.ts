/** Reads from several backends in one `Round`, until the reader has seen enough. */
import type { Instant } from "../../protocol/time.js";
import type { KeyRecord, Requester } from "../../store/backend.js";
import type { LockerContext } from "../context.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { has, NO_ENDPOINTS, type EndpointSet } from "../endpoint/endpoint-set.js";
import { DECIDED, Round } from "../endpoint/round.js";
import { NEVER, type Interruption } from "../time/interruption.js";
import { query, type Answer } from "./query.js";

/** By endpoint. Undefined for one that is spared, or has yet to answer. */
export type Replies<Reply> = readonly (Reply | undefined)[];

interface ReadPlan<Reply> extends Pick<Requester, "ignoresExpiry"> {
  readonly spared?: EndpointSet;
  /** Ends the round with the replies so far. */
  readonly interruption?: Interruption;
  /** Must end by itself, as `query` does. A backend's fault is a reply too. */
  read(endpoint: Endpoint, requester: Requester): Promise<Reply>;
  /**
   * `DECIDED`, or how long to wait for further replies. `overdueInMs` is the time until all that are missing
   * are overdue. The round also ends once none is missing.
   */
  patienceMs(replies: Replies<Reply>, time: { overdueInMs: number; isTimer: boolean }): number;
}

/** Rejects as `read` does, which is with `CLOSED`. */
export async function readRound<Reply extends object>(
  context: LockerContext,
  { spared = NO_ENDPOINTS, interruption = NEVER, ignoresExpiry, read, patienceMs }: ReadPlan<Reply>,
): Promise<Replies<Reply>> {
  const asked = context.endpoints.filter(({ index }) => !has(spared, index));
  let isOver = false;
  let failure: Error | undefined;
  const round = new Round<Reply>(context, {
    kind: "read",
    limitMs: Infinity,
    ignoresExpiry,
    isObsolete: () => isOver,
  });
  const replies = (): Replies<Reply> =>
    context.endpoints.map(({ index }) => round.answers[index] as Reply | undefined);

  function step(now: Instant, isTimer: boolean): number {
    const missing = asked.filter(({ index }) => round.answers[index] === undefined);
    if (missing.length === 0 || failure !== undefined || interruption.interrupted()) return DECIDED;
    // An endpoint that is still connecting has no request in flight, so it would never be overdue.
    const dueInMs = missing.filter((each) => each.isConnected).map(({ pace }) => pace.overdueInMs(now));
    return patienceMs(replies(), { overdueInMs: Math.max(0, ...dueInMs), isTimer });
  }

  for (const endpoint of asked) {
    round.follow(endpoint, read(endpoint, round)).catch((error: Error) => {
      failure ??= error;
      round.wake();
    });
  }
  const stopListening = interruption.listen(() => round.wake());
  await round.until(step);
  isOver = true;
  stopListening();

  if (failure !== undefined) throw failure;
  return replies();
}

/** Reads a key's record on all backends, until `isEnough` says so. Rejects with `CLOSED`. */
export function inspectKey(
  context: LockerContext,
  key: string,
  isEnough: (answers: Replies<Answer<KeyRecord>>) => boolean,
): Promise<Replies<Answer<KeyRecord>>> {
  return readRound<Answer<KeyRecord>>(context, {
    read: (endpoint) => query(context, endpoint, (session, requester) => session.inspect(key, requester)),
    patienceMs: (answers) => (isEnough(answers) ? DECIDED : Infinity),
  });
}
