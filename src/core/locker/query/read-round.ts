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
  /** As in an attempt, these are only asked once another backend is far behind the first answer. */
  readonly spared?: EndpointSet;
  /** Ends the round with the replies so far. */
  readonly interruption?: Interruption;
  /** Must end by itself, as `query` does. A backend's fault is a reply too. */
  read(endpoint: Endpoint, requester: Requester): Promise<Reply>;
  /** `DECIDED`, or how long to wait for further replies. The round also ends once none is missing. */
  patienceMs(replies: Replies<Reply>, progress: Progress): number;
}

interface Progress {
  /** The backends that have been asked, and have yet to reply. */
  readonly missing: readonly Endpoint[];
  /** The time until all of those are overdue. */
  readonly overdueInMs: number;
  /** See `Round.behindInMs`. */
  readonly behindInMs: number;
  /** True if the last time to wait is up. */
  readonly isTimer: boolean;
}

/** Rejects as `read` does, which is with `CLOSED`. */
export async function readRound<Reply extends object>(
  context: LockerContext,
  { spared = NO_ENDPOINTS, interruption = NEVER, ignoresExpiry, read, patienceMs }: ReadPlan<Reply>,
): Promise<Replies<Reply>> {
  const { endpoints } = context;
  let isOver = false;
  let failure: Error | undefined;
  const round = new Round<Reply>(context, {
    kind: "read",
    limitMs: Infinity,
    ignoresExpiry,
    isObsolete: () => isOver,
  });
  const replies = (): Replies<Reply> =>
    endpoints.map(({ index }) => round.answers[index] as Reply | undefined);

  const unasked = (): readonly Endpoint[] => endpoints.filter(({ index }) => !has(round.asked, index));

  function ask(endpoint: Endpoint): void {
    round.follow(endpoint, read(endpoint, round)).catch((error: Error) => {
      failure ??= error;
      round.wake();
    });
  }

  function step(now: Instant, isTimer: boolean): number {
    const isMissing = ({ index }: Endpoint): boolean =>
      has(round.asked, index) && round.answers[index] === undefined;
    if (!endpoints.some(isMissing) || failure !== undefined || interruption.interrupted()) return DECIDED;

    const behindInMs = round.behindInMs(now);
    if (behindInMs < 1) unasked().forEach(ask);

    const missing = endpoints.filter(isMissing);
    // An endpoint that is still connecting has no request in flight, so it would never be overdue.
    const dueInMs = missing.filter((each) => each.isConnected).map(({ pace }) => pace.overdueInMs(now));
    const overdueInMs = Math.max(0, ...dueInMs);
    const waitMs = patienceMs(replies(), { missing, overdueInMs, behindInMs, isTimer });
    // A backend that is overdue is a reason to ask the spared ones, and not to give up.
    return waitMs === DECIDED || unasked().length === 0 || behindInMs === Infinity ? waitMs : behindInMs;
  }

  for (const endpoint of endpoints) if (!has(spared, endpoint.index)) ask(endpoint);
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
