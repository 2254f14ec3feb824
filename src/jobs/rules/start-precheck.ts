/**
 * Decides whether a host should try to start a scheduled run, from a read of the job record without the lock.
 *
 * These rules only save work and explain skipped runs. The decision that keeps a run from starting twice is
 * made again under the lock, in `last-run.ts`. `jobs/schedule/schedule.ts` chooses the time to try, and its
 * catch-up window.
 */
import { attemptsStarted, runFor, type JobRecord } from "./job-record.js";

export interface StartFacts {
  readonly scheduledMs: number;
  /**
   * The latest time that a correct clock can show: ours may be one skew behind, and another one skew ahead.
   */
  readonly latestMs: number;
  readonly record: JobRecord;
  /** True if a quorum replied to the read. */
  readonly hasQuorum: boolean;
  /** True if the read showed that this run, or a later one, has started and may not be retried. */
  readonly isDone: boolean;
  /** False if the schedule didn't exist yet at the scheduled time. */
  readonly isExpected: boolean;
  /** True if the catch-up window has closed. */
  readonly isLate: boolean;
}

export type StartDecision =
  | "start"
  /** The servers have just shown that this host's clock was ahead, and the time hasn't come yet. */
  | "not-yet"
  | "no-quorum"
  | "claimed-in-future"
  | "done"
  | "predates-schedule"
  | "too-late";

export function decideStart(facts: StartFacts): StartDecision {
  const { scheduledMs, latestMs, record } = facts;
  if (scheduledMs > latestMs) return "not-yet";
  if (!facts.hasQuorum) return "no-quorum";

  // A host whose clock was eight hours ahead has claimed a time that blocks the next eight hours of runs. We
  // can only report that. Ignoring such claims would repeat runs, because to a host whose clock is behind,
  // every real claim is in the future.
  const claimedMs = record.claim?.scheduledMs ?? -Infinity;
  if (claimedMs > latestMs) return "claimed-in-future";
  if (facts.isDone) return "done";

  // The catch-up window doesn't apply to retries. Otherwise, a 90-minute job whose host dies after 70 minutes
  // could never be retried with a window of one hour.
  if (hasStarted(record, scheduledMs)) return "start";

  // If a job for 03:00 is first deployed at 03:20, the rollout must not start it.
  if (!facts.isExpected) return "predates-schedule";
  return facts.isLate ? "too-late" : "start";
}

export function hasStarted(record: JobRecord, scheduledMs: number): boolean {
  return attemptsStarted(runFor(record, scheduledMs)) > 0;
}
