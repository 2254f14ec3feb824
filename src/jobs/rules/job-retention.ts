/**
 * When a job record may expire, and why that never repeats a run.
 *
 * A missing record reads as "has not run". So a record must outlive every question about the runs that it has
 * claimed. A claim is written no earlier than its scheduled time, and callers may only ask about the last 40
 * days. Each server keeps the record for a day longer than that, counted from its own last write.
 */
import { nextRevision, type JobRecord } from "./job-record.js";
import type { RunIdentity } from "./last-run.js";

const DAY_MS = 86_400_000;

/** The limit of `scheduledAt`, `everyMs` and `catchUpMs`. */
export const MAX_LOOKBACK_MS: number = 40 * DAY_MS;
export const JOB_RETENTION_MS: number = MAX_LOOKBACK_MS + DAY_MS;
/** Half of the extra day is for calls that wait, and the other half is for clocks that disagree. */
const MAX_RUN_AGE_MS = MAX_LOOKBACK_MS + DAY_MS / 2;

/** A schedule may be yearly. */
export function mayExpire(record: JobRecord): boolean {
  return record.schedule === undefined;
}

/**
 * True if the servers may have expired the claim of this run, so that it must not start. Suppose a call is
 * made for a time 39 days ago, and then waits for three days, or its host is suspended. It would find no
 * record, and repeat the run.
 */
export function mayHaveExpired(identity: RunIdentity, record: JobRecord, nowMs: number): boolean {
  if (identity.kind === "period") return false;
  const isRetry = record.schedule !== undefined && record.claim?.scheduledMs === identity.atMs;
  return !isRetry && nowMs - identity.atMs > MAX_RUN_AGE_MS;
}

/**
 * True if nothing has happened to a job for a whole retention period. Every copy restarts that period on its
 * server, so servers that restart once a month would otherwise pass such a record back and forth forever.
 */
export function hasLapsed(record: JobRecord, nowMs: number): boolean {
  // Revisions follow the time in microseconds.
  const changedMs = Math.max(nextRevision(record, 0) / 1000, record.claim?.scheduledMs ?? 0);
  return mayExpire(record) && nowMs - changedMs > JOB_RETENTION_MS;
}
