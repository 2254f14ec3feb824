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
import { SKIP_STARTUP_WAIT } from "../../errors/remedies.js";
import type { LockerCore } from "../core.js";
import { mismatchAmong } from "../membership/problems.js";
import type { LostAttempt } from "../vote/outcome.js";
import { awaitedByEmpty, conditionOf, withConditions } from "../query/condition.js";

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
  const votes = withConditions(core, lost.votes);
  const data = { votes, retryAfterMs: freeInMs(lost.tally), ...tries };
  switch (failureReason(lost.tally)) {
    case "held":
      return new LockHeldError(
        data,
        here ? { kind: "this-process", lease: here, holder } : { kind: "another-owner", holder },
      );
    case "contended":
      return new LockHeldError(data, here ? { kind: "this-process", lease: here } : { kind: "contended" });
    case "quarantined":
      if (awaitedByEmpty(core).length > 0)
        return new NoQuorumError({ ...data, retryAfterMs: undefined }, hintFor(core, votes));
      return new QuarantinedError(
        { ...data, retryAfterMs: freeInMs(lost.tally, votes.map(presumedWaitMs)) },
        hintFor(core, votes),
        core.membership.startupWait(),
      );
    case "no-quorum":
      return (
        mismatchAmong(votes, core.membership.quorum) ??
        new NoQuorumError(data, hintFor(core, votes) ?? lateGrantHint(lost.tooLateMs))
      );
  }
}

/**
 * For a call whose wait has ended in the attempt queue. A backend that has failed may be why that queue is so
 * long.
 */
export function overloadError(core: LockerCore, tries: Tries, areSilent: boolean): NoQuorumError {
  const votes = core.endpoints.map((endpoint): VoteReport => {
    const condition = conditionOf(core, endpoint);
    return condition.vote === "fault"
      ? condition
      : { backend: condition.backend, vote: "not-asked", elapsedMs: 0 };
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

function hintFor(core: LockerCore, votes: readonly VoteReport[]): string | undefined {
  // A replica has no membership of its own. Advice to add it, or to wait for it, could never work.
  if (votes.some(({ code }) => code === "BACKEND_READONLY")) return undefined;

  const awaited = awaitedByEmpty(core);
  if (awaited.length > 0) {
    return (
      `locking can't start without ${formatList(awaited)}, because the other backends are empty. Bring ${awaited.length === 1 ? "it" : "them"} up. ` +
      "If that is impossible, and no running client can reach any that is missing, run quorum-lock init --force. Backends that you have added also need quorum-lock change-servers"
    );
  }

  const hints = [bootstrapHint(core, votes), core.membership.listMismatch()].filter(
    (hint) => hint !== undefined,
  );
  return hints.length === 0 ? undefined : hints.join("; ");
}

/** Otherwise the error would list grants, and not say why they didn't count. */
function lateGrantHint(tooLateMs: number | undefined): string | undefined {
  if (tooLateMs === undefined) return undefined;
  return `after ${formatMs(tooLateMs)}, the grants were too late to count: the backends are slow, or this process was stalled`;
}

/** Advice for backends that can't vote because they may never have been bootstrapped. */
function bootstrapHint(
  { endpoints, resolved, membership }: LockerCore,
  votes: readonly VoteReport[],
): string | undefined {
  const aboutMembership = membership.hint();
  if (aboutMembership !== undefined) return aboutMembership;

  const { view } = membership;
  // This goes by the view and not by the votes, because the last attempt may not have waited for every
  // backend.
  const isMembershipLost =
    endpoints.some(({ index, quarantine }) => view.isEmpty(index) && quarantine === undefined) &&
    endpoints.every(
      ({ index, health }) =>
        view.isEmpty(index) || health.contactFault !== undefined || !view.isMember(index),
    );
  if (isMembershipLost) {
    return (
      "no reachable backend stores the membership, but the unreachable ones may. If they are stopped, and no running " +
      "client can reach them, run quorum-lock init --force with this client's options"
    );
  }

  if (votes.every(({ vote }) => vote !== "quarantined")) return undefined;
  if (resolved.deployment.restartGuard === "strict" && view.quorumConfig.membership === undefined)
    return SKIP_STARTUP_WAIT;
  if (!membership.mayBootstrap) return undefined;

  const named = (wanted: VoteReport["vote"]): string[] =>
    votes.filter(({ vote }) => vote === wanted).map(({ backend }) => backend);
  // A fault can settle an attempt early, so the backends without an answer may simply not have had the time.
  const failed = named("fault");
  const missing = failed.length > 0 ? failed : named("no-answer");
  const hint = "if these backends are new, they are initialized as soon as all of them respond";
  // All have voted, so it was the requests of the bootstrap that took too long.
  return missing.length === 0 ? `${hint} in time` : `${hint}, but ${missing.join(", ")} did not`;
}
