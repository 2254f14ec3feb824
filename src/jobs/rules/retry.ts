/**
 * When a failed run is retried. A host that sees an attempt fail records the time of the retry, and releases
 * the job's lock. From then on the retry belongs to no host, and starts like any other run. So it survives a
 * deployment, and its fencing token is higher than that of whatever the failed attempt has left running.
 *
 * A host that shuts down hands its attempt over in the same way, except that the next attempt is due at once.
 *
 * These rules only space the attempts out. `last-run.ts` decides whether another attempt may start at all.
 */
import { retryTermsOf, runFor, type JobRecord } from "./job-record.js";
import { mayStartAgain } from "./last-run.js";

export interface RetryPolicy {
  /** 1 for a job that must never start twice. */
  readonly maxAttempts: number;
  /** Undefined for the default, which grows with each attempt. */
  readonly retryDelayMs: number | undefined;
}

export interface PendingRetry {
  /** The scheduled time of the run. */
  readonly scheduledMs: number;
  /**
   * When the attempt before it ended, and when the retry is due. Both are by the clock of that attempt's
   * host.
   */
  readonly failedMs: number;
  readonly retryMs: number;
}

const FIRST_DELAY_MS = 2_000;
const MAX_DELAY_MS = 60_000;

/** How long to wait after a failed attempt. Undefined if that was the last one allowed. */
export function delayAfter(attempt: number, { maxAttempts, retryDelayMs }: RetryPolicy): number | undefined {
  if (attempt >= maxAttempts) return undefined;
  return retryDelayMs ?? Math.min(FIRST_DELAY_MS * 2 ** (attempt - 1), MAX_DELAY_MS);
}

/** The sum of all delays from this attempt on. */
export function remainingDelaysMs(attempt: number, policy: RetryPolicy): number {
  const delayMs = delayAfter(attempt, policy);
  return delayMs === undefined ? 0 : delayMs + remainingDelaysMs(attempt + 1, policy);
}

/** The retry that has been announced and not yet started. Only the run that was claimed last can have one. */
export function pendingRetry(record: JobRecord): PendingRetry | undefined {
  const scheduledMs = record.claim?.scheduledMs;
  if (scheduledMs === undefined) return undefined;

  const { endedMs: failedMs, retryMs } = runFor(record, scheduledMs) ?? {};
  if (failedMs === undefined || retryMs === undefined) return undefined;
  return mayStartAgain(record, scheduledMs, Infinity) ? { scheduledMs, failedMs, retryMs } : undefined;
}

/**
 * When the window for retries that the run's first attempt has recorded closes. Infinity if it has recorded
 * none.
 */
export function retriesEndMs(record: JobRecord, scheduledMs: number): number {
  return scheduledMs + (retryTermsOf(record, scheduledMs)?.windowMs ?? Infinity);
}

/**
 * Never more than the whole delay. Otherwise a host whose clock is a day ahead would postpone the retry by a
 * day.
 */
export function msUntilRetry({ failedMs, retryMs }: PendingRetry, nowMs: number): number {
  return Math.max(0, retryMs - Math.max(nowMs, failedMs));
}

/**
 * True if it is too early to retry this run. Suppose hosts A and B both wake up for a retry, and A's attempt
 * fails at once. B then gets the lock, and would use up the next retry without any delay.
 *
 * `awaited` is the retry that this host has already waited for. That one is due, whatever the wall clocks
 * say.
 */
export function isTooEarly(
  record: JobRecord,
  scheduledMs: number,
  { awaited, nowMs }: { readonly awaited: PendingRetry | undefined; readonly nowMs: number },
): boolean {
  const retry = pendingRetry(record);
  return retry?.scheduledMs === scheduledMs && retry.retryMs !== awaited?.retryMs && nowMs < retry.retryMs;
}
