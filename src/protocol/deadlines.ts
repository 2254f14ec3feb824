/** How long a request and an attempt may take. All durations are in milliseconds. */

/** The longest wait for a reply, regardless of the TTL, unless the backends are known to be slower. */
export const MAX_REQUEST_DEADLINE_MS = 2_000;
/** The largest fraction of a TTL that may be spent waiting for replies. The holder needs the rest. */
const MAX_ANSWERS_PART = 3 / 4;

/**
 * The time for one backend to answer before it counts as a fault: a fifth of the TTL, at most {@link
 * MAX_REQUEST_DEADLINE_MS}. An attempt with a hung backend then still leaves most of the TTL to the holder.
 */
export function requestDeadlineMs(ttlMs: number): number {
  return Math.min(ttlMs / 5, MAX_REQUEST_DEADLINE_MS);
}

/**
 * The deadline for distant backends: twice `slowMs`, the peak latency of the slowest backend in a quorum, provided
 * that a quarter of the TTL remains for the holder. Pass Infinity if no latency is known yet, which allows
 * {@link MAX_REQUEST_DEADLINE_MS}.
 */
export function adaptiveDeadlineMs(ttlMs: number, slowMs: number): number {
  const wantedMs = slowMs === Infinity ? MAX_REQUEST_DEADLINE_MS : 2 * slowMs;
  return Math.max(requestDeadlineMs(ttlMs), Math.min(wantedMs, ttlMs * MAX_ANSWERS_PART));
}

/**
 * The longest time from an attempt's first request to its win, regardless of its TTL.
 *
 * Recovery from data loss depends on this bound. A grant that a backend has lost can't contribute to a win after
 * this time, so the backend may then restore other leases' locks (`mayRestoreLocks` in `metadata.ts`).
 */
export function maxAttemptMs(maxValidityMs: number): number {
  return Math.min(MAX_REQUEST_DEADLINE_MS, maxValidityMs / 2);
}
