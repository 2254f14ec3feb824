/**
 * Decides whether the pause of a job can be trusted, from the servers' copies of its record.
 *
 * Suppose an operator pauses a job, Redis saves a snapshot, and the operator resumes the job. If Redis then restarts from
 * that snapshot, the job is paused again, and would stay so without anybody noticing. Nothing can show that the resume
 * happened, so the job stays paused, but its hosts warn.
 *
 * A resume is written to a quorum. So a pause is still in force if a quorum shows no resume, and has lost no data since
 * the pause was last known to be in force.
 */
import type { JobCopy } from "./job-copy.js";
import { isPaused, mergeJobs, type JobRecord } from "./job-record.js";

export interface PauseFacts {
  /** The merge of `copies`. */
  readonly record: JobRecord;
  readonly copies: readonly JobCopy[];
  /** The number of members, including those that gave no copy. */
  readonly size: number;
  readonly quorum: number;
  readonly nowMs: number;
  readonly clockSkewMs: number;
}

/** True if so many servers may have lost a resume that no quorum can vouch for the pause. */
export function isPauseInDoubt(facts: PauseFacts): boolean {
  const { record, copies, size, quorum } = facts;
  return isPaused(record) && copies.length - countIntact(facts) > size - quorum;
}

/**
 * Records that the pause is in force now, if a quorum vouches for it. Otherwise, a rolling restart or a membership change
 * would cast doubt on every pause, although no quorum ever lost its data at once. The revision stays the same, so a
 * concurrent resume still wins.
 */
export function withPauseConfirmed(facts: PauseFacts): JobRecord {
  const { record, quorum, nowMs } = facts;
  if (record.pause === undefined || !isPaused(record) || countIntact(facts) < quorum) return record;
  return mergeJobs(record, { pause: { ...record.pause, confirmedMs: Math.floor(nowMs) } });
}

function countIntact({ record: { pause }, copies, nowMs, clockSkewMs }: PauseFacts): number {
  // That time is from another host's clock.
  const ageMs = nowMs - (pause?.confirmedMs ?? pause?.pausedMs ?? nowMs) - clockSkewMs;
  return copies.filter(({ intactForMs }) => intactForMs >= ageMs).length;
}
