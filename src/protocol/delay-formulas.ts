/**
 * Formulas for the pauses between tries. `locker/wait/acquire-backoff.ts` chooses among them for a waiting call. All
 * durations are in milliseconds.
 *
 * Retries use exponential backoff with jitter (Brooker, "Exponential Backoff and Jitter", 2015).
 */

/** The bounds of the delay between two attempts. */
export interface RetryBounds {
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
}

/**
 * The delay before the next attempt. It is uniform between the minimum and a ceiling that doubles each time, so
 * that contenders who have split the votes don't keep colliding. `random` is uniform in [0, 1).
 */
export function retryDelayMs(attempts: number, bounds: RetryBounds, random: number): number {
  const doublings = Math.min(attempts, 30);
  const ceiling = Math.min(bounds.maxDelayMs, bounds.minDelayMs * 2 ** doublings);
  return bounds.minDelayMs + random * Math.max(0, ceiling - bounds.minDelayMs);
}

/** The longest delay of a waiter that can't be woken, and so the longest that a released key goes unnoticed. */
export const SLOWEST_POLL_MS = 980;
const MIN_COURTESY_PAUSE_MS = 50;
/** What the pauses cost a host that locks a key in a loop. */
const COURTESY_FRACTION = 1 / 20;

/**
 * How long a host leaves a key alone after holding it for `heldMs`, where waiters can only poll. A waiter that has seen
 * the same holder for `heldMs` may therefore sleep this long without missing its turn.
 */
export function courtesyPauseMs(heldMs: number): number {
  return Math.min(Math.max(MIN_COURTESY_PAUSE_MS, COURTESY_FRACTION * heldMs), SLOWEST_POLL_MS);
}
