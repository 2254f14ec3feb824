/**
 * Decides whether a call with a minimum hold tries again. It is pure, and `with-tries.ts` carries it out.
 *
 * Such a try doesn't wait for a holder, but does wait for the servers. If every host gave up during a
 * quarantine, nobody would run this period's job. These rules also keep a job from running twice.
 */
import type { VoteReport } from "../../errors/errors.js";
import type { AcquireFailure } from "../../locker/engine.js";
import { isEnough } from "../../protocol/quorum.js";
import { MAX_MIN_HOLD_RETRY_MS } from "../../tuning/constants.js";

/** Durations are in milliseconds. */
export interface FailedTry {
  readonly failure: Pick<AcquireFailure, "reason" | "votes">;
  /** The time of the earlier tries with their sleeps, and of this one too once the call has slept. */
  readonly waitedMs: number;
  /** The part of that time which went to tries that {@link wasBlind}. */
  readonly blindMs: number;
  readonly minHoldMs: number;
  /** How long a call must wait to outlast a quarantine. */
  readonly quarantineWaitMs: number;
  /** The TTL that an attempt asks for. */
  readonly attemptTtlMs: number;
  /** How long one try may take. */
  readonly tryMs: number;
  readonly quorum: number;
}

/** The call only tries again in the last two cases. */
export type Verdict =
  | "the job runs elsewhere"
  | "servers would vote too late"
  | "rivals may be in the way"
  | "servers may return";

/** It doesn't wait for a quarantine that outlasts the minimum hold, since the grant would come too late. */
export function verdictOn(failed: FailedTry): Verdict {
  const { failure, waitedMs, minHoldMs } = failed;
  if (failure.reason === "held" || failure.reason === "contended") {
    const mayRetry = waitedMs < outageWaitMs(failed) && mayBeRivalAttempts(failed);
    return mayRetry ? "rivals may be in the way" : "the job runs elsewhere";
  }
  return mayVoteWithin(failed, minHoldMs - waitedMs) ? "servers may return" : "servers would vote too late";
}

/** The sleep before the next try. `random` is uniform in [0, 1). */
export function pauseMs(minHoldMs: number, random: number): number {
  return Math.min(MAX_MIN_HOLD_RETRY_MS, minHoldMs / 4) * (0.5 + random / 2);
}

/**
 * Asked after that sleep. The call only waits for half of the minimum hold while the servers that it can't see
 * could be a quorum. Suppose this host alone is cut off, while another runs the job. If it got the key after
 * that minimum hold had ended, it would run the job again.
 */
export function mayHaveRunUnseen(failed: FailedTry): boolean {
  const { waitedMs, blindMs, minHoldMs, quarantineWaitMs } = failed;
  const longestWaitMs = Math.min(minHoldMs, outageWaitMs(failed) + quarantineWaitMs);
  return blindMs >= outageWaitMs(failed) || waitedMs >= longestWaitMs;
}

function outageWaitMs({ minHoldMs, quarantineWaitMs }: FailedTry): number {
  return Math.min(minHoldMs / 2, quarantineWaitMs);
}

/**
 * True if the locks in the way are as fresh as those of attempts, and too few to be a winner's.
 *
 * Suppose C is too young, so that a winner needs both A and B. Rivals skip when they see this host's attempt.
 * If this host then skipped for a lock that one of them has yet to release, nobody would run the job.
 */
function mayBeRivalAttempts({ failure: { votes }, quorum, attemptTtlMs, tryMs }: FailedTry): boolean {
  // Such a lock can't expire before the next attempt, so a retry never outwaits a minimum hold.
  const freshMs = Math.min(tryMs, attemptTtlMs / 2);
  const isFresh = ({ vote, remainingMs = 0 }: VoteReport): boolean =>
    vote === "held" && remainingMs <= attemptTtlMs && remainingMs > attemptTtlMs - freshMs;
  if (isEnough(quorum, votes, ({ vote }) => vote === "held")) return false;
  return isEnough(quorum, votes, (each) => each.vote === "granted" || isFresh(each));
}

/** A backend that was too young at the start of a try stays so for that try. */
function mayVoteWithin({ failure: { votes }, quorum }: FailedTry, leftMs: number): boolean {
  const mayVote = ({ vote, cause, remainingMs = 0 }: VoteReport): boolean =>
    vote !== "quarantined" || (cause !== "hold" && remainingMs < leftMs);
  return votes.length === 0 || isEnough(quorum, votes, mayVote);
}

/** True if the backends that may have granted the key to another host during a try could be a quorum. */
export function wasBlind(votes: readonly VoteReport[], backends: number, quorum: number): boolean {
  const grantsNoOther = ({ vote }: VoteReport): boolean => ["granted", "quarantined", "blank"].includes(vote);
  return backends - votes.filter(grantsNoOther).length >= quorum;
}
