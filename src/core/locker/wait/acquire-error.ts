/** Builds the error of a call that didn't get its lock: who holds it, or what to do next. */
import { freeInMs, failureReason } from "../../protocol/tally.js";
import {
  LockHeldError,
  NoQuorumError,
  QuarantinedError,
  type LocalLease,
  type Holder,
  type QuorumLockError,
  type VoteReport,
} from "../../errors/errors.js";
import { formatList, formatMs } from "../../errors/format.js";
import { FORCE_INIT, INIT_FIRST } from "../../errors/remedies.js";
import { isEnough } from "../../protocol/quorum.js";
import type { LockerCore } from "../core.js";
import type { LostAttempt } from "../vote/outcome.js";
import { expectedVote, completeVotes } from "../status/availability.js";

interface Tries {
  readonly key: string;
  readonly attempts: number;
  readonly waitedMs: number;
}

interface FailedCall extends Tries {
  /** The lease, if this process holds the key itself. */
  readonly here: LocalLease | undefined;
  readonly holder: Holder | undefined;
}

export function acquireError(
  core: LockerCore,
  lost: LostAttempt,
  { here, holder, ...tries }: FailedCall,
): QuorumLockError {
  const votes = completeVotes(core, lost.votes);
  const data = { votes, retryAfterMs: freeInMs(lost.tally), ...tries };
  // A holder only needs a quorum, so this call may have had the remaining votes.
  const isHeld = isEnough(core.quorum, votes, ({ vote }) => vote === "held");
  switch (isHeld ? "held" : failureReason(lost.tally)) {
    case "held":
      return new LockHeldError(
        data,
        here ? { kind: "this-process", lease: here, holder } : { kind: "another-owner", holder },
      );
    case "contended":
      return new LockHeldError(data, here ? { kind: "this-process", lease: here } : { kind: "contended" });
    case "quarantined":
      return new QuarantinedError(
        { ...data, retryAfterMs: freeInMs(lost.tally, votes.map(presumedWaitMs)) },
        startupHint(core),
      );
    case "no-quorum":
      return new NoQuorumError(data, blankHint(core, votes) ?? lateGrantHint(lost.tooLateMs));
  }
}

/**
 * For a call whose wait has ended in the attempt queue. A backend that has failed may be why that queue is so
 * long.
 */
export function overloadError(core: LockerCore, tries: Tries, areSilent: boolean): NoQuorumError {
  const votes = core.endpoints.map((endpoint): VoteReport => {
    const expected = expectedVote(core, endpoint);
    return expected.vote === "fault"
      ? expected
      : { backend: expected.backend, vote: "not-asked", elapsedMs: 0 };
  });
  const hint = areSilent
    ? "the backends have not answered this locker's earlier attempts, so this call's time ended in its queue"
    : "this locker is requesting more locks than the backends can serve, and this call's wait ended in its queue; " +
      "request fewer locks, or raise waitMs if this is a burst";
  return new NoQuorumError({ ...tries, votes, retryAfterMs: undefined }, hint);
}

/**
 * Suppose the quarantines of A and B have 5 and 30 seconds left. Their replies end the attempt before C's
 * arrives. If C is healthy, locking resumes in 5 seconds, although the replies alone say 30.
 */
function presumedWaitMs({ vote, remainingMs = Infinity }: VoteReport): number {
  return vote === "not-awaited" ? 0 : remainingMs;
}

function startupHint({ servers, endpoints }: LockerCore): string | undefined {
  const mayBeNew = !servers.hasStarted && endpoints.every(({ backend }) => !backend.capabilities.durable);
  return mayBeNew ? INIT_FIRST : undefined;
}

/** A client that has never seen its stamp needs a reply from every server. */
function blankHint({ servers, endpoints }: LockerCore, votes: readonly VoteReport[]): string | undefined {
  const awaited = endpoints.filter(({ blank, fault }) => blank === undefined || fault !== undefined);
  const isWaiting = servers.remembered === undefined && votes.some(({ vote }) => vote === "blank");
  // Advice to wait for a replica could never work.
  if (!isWaiting || awaited.length === 0 || votes.some(({ code }) => code === "BACKEND_READONLY"))
    return undefined;
  const names = formatList(awaited.map(({ backend }) => backend.name));
  return `locking can't start without ${names}, because the other backends are blank; ${FORCE_INIT}`;
}

/** Otherwise the error would list grants, and not say why they didn't count. */
function lateGrantHint(tooLateMs: number | undefined): string | undefined {
  if (tooLateMs === undefined) return undefined;
  return `after ${formatMs(tooLateMs)}, the grants were too late to count: the backends are slow, or this process was stalled`;
}
