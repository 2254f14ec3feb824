/**
 * Reads who has the locks on several keys, in one round trip. The result is out of date at once, so it only
 * tells a recipe which locks are worth an attempt. Nobody holds anything because of it.
 */
import type { VoteReport } from "../errors/errors.js";
import type { LockerCore } from "../locker/core.js";
import type { Endpoint } from "../locker/endpoint/endpoint.js";
import { sightingOf } from "../locker/query/holders.js";
import { query, type Answer } from "../locker/query/query.js";
import { Deadline } from "../locker/time/deadline.js";
import type { KeySighting } from "../protocol/key-status.js";
import { lockVerdict, type LockVerdict } from "../protocol/lock-verdict.js";
import { elapsedMs } from "../protocol/time.js";
import type { KeyRecord } from "../store/backend.js";
import { afterListening } from "./listening.js";

/** A lock that stands in the way of an attempt. */
export interface SeenLock {
  readonly owner: string;
  readonly fence: bigint;
  /** An estimate, which is often too high on etcd. */
  readonly remainingMs: number;
  /** True if a quorum has shown it. Otherwise it may belong to an attempt that will fail. */
  readonly isCertain: boolean;
  /** What each backend has shown for its key. */
  readonly votes: () => readonly VoteReport[];
}

/** "unknown" means that too few backends have replied in time. */
export type SeenKey = SeenLock | "free" | "unknown";

type Reply = Answer<readonly KeyRecord[]> | undefined;

/**
 * Resolves to one result for each key, once the replies are conclusive or the missing ones are overdue.
 * Rejects with `CLOSED`.
 */
export function readLocks(core: LockerCore, keys: readonly string[]): Promise<readonly SeenKey[]> {
  const { endpoints, servers, system } = core;
  const sentAt = system.now();
  const replies = endpoints.map((): Reply => undefined);
  const isAwaited = (each: Endpoint): boolean => replies[each.index] === undefined && each.isConnected;
  const overdueInMs = (): number =>
    Math.max(0, ...endpoints.filter(isAwaited).map(({ pace }) => pace.overdueInMs(system.now())));

  return new Promise((resolve, reject) => {
    let isOver = false;
    const hasQuorum = (): boolean => servers.areEnough(({ index }) => replies[index]?.kind === "reply");
    const settle = (isLastChance: boolean): void => {
      if (isOver) return;
      const tookMs = elapsedMs(sentAt, system.now());
      const seen = keys.map((_, i) => seenKey(core, sightingsAt(core, replies, i), tookMs));
      if (!isLastChance && !seen.every(isConclusive)) return;

      isOver = true;
      deadline.cancel();
      resolve(seen);
    };

    for (const endpoint of endpoints) {
      const onReply = (reply: Reply): void => {
        replies[endpoint.index] = reply;
        if (hasQuorum() || !endpoints.some(isAwaited)) settle(overdueInMs() === 0);
      };
      readOn(core, endpoint, keys).then(onReply, (error: Error) => {
        deadline.cancel();
        reject(error);
      });
    }
    const overtimeMs = afterListening(overdueInMs);
    const limit = { since: sentAt, deadlineMs: overtimeMs(), overtimeMs };
    const deadline = new Deadline(system, limit, () => settle(true));
  });
}

export function isLock(seen: SeenKey | undefined): seen is SeenLock {
  return typeof seen === "object";
}

/** The session puts these reads into one batch, if its store has batches. */
function readOn(core: LockerCore, endpoint: Endpoint, keys: readonly string[]): Promise<Reply> {
  return query(core, endpoint, (session, requester) => {
    const ofRead = { ...requester, ignoresExpiry: true };
    return Promise.all(keys.map((key) => session.inspect(key, ofRead)));
  });
}

/** A backend that wouldn't vote can't vouch for a free key. */
function sightingsAt(
  { endpoints }: LockerCore,
  replies: readonly Reply[],
  at: number,
): readonly KeySighting[] {
  return endpoints.map((endpoint) => {
    const answer = replies[endpoint.index];
    if (answer?.kind !== "reply") return { kind: "fault" };
    return sightingOf(answer.reply[at] as KeyRecord, !endpoint.isInService());
  });
}

function seenKey({ endpoints, quorum }: LockerCore, seen: readonly KeySighting[], tookMs: number): SeenKey {
  const verdict: LockVerdict = lockVerdict(seen, quorum);
  if (verdict.kind === "free" || verdict.kind === "unknown") return verdict.kind;

  const [holder] = verdict.kind === "held" ? [verdict.holder] : verdict.holders;
  if (holder === undefined) return "unknown";
  const { owner, fence, remainingMs } = holder;
  const votes = (): readonly VoteReport[] => endpoints.map((each) => voteOf(each, seen[each.index], tookMs));
  return { owner, fence, remainingMs, isCertain: verdict.kind === "held", votes };
}

function isConclusive(seen: SeenKey): boolean {
  return isLock(seen) ? seen.isCertain : seen === "free";
}

function voteOf({ backend: { name } }: Endpoint, seen: KeySighting | undefined, tookMs: number): VoteReport {
  const report = { backend: name, elapsedMs: tookMs };
  if (seen?.kind === "locked") return { ...report, vote: "held", remainingMs: seen.remainingMs };
  return { ...report, vote: seen?.kind === "free" ? "free" : "not-awaited" };
}
