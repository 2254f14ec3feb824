/**
 * Retry delays, deadlines and renewal times. All durations are in milliseconds.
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

/** How often a process that holds a lease checks for backends that it hasn't heard from. */
export function heartbeatIntervalMs(maxValidityMs: number): number {
  return Math.min(500, maxValidityMs / 20);
}

/**
 * How long servers must have been empty before a client bootstraps them, on the local clock.
 *
 * New servers are indistinguishable from servers that have all lost their data under a lease. Without a pause, a
 * new client would bootstrap them at once and get a key that is still held. The pause lets three things happen:
 * - A lease holder notices the loss and reinstalls the membership. That takes up to two heartbeat intervals, two
 *   more for a new connection, and one for the round trips.
 * - Every attempt that began before the loss finishes.
 * - The wall clocks of all clients pass the tokens that were issued before the loss.
 */
export function bootstrapPauseMs(
  { maxValidityMs, clockSkewMs }: { readonly maxValidityMs: number; readonly clockSkewMs: number },
  driftPpm: number,
): number {
  const rho = driftPpm / 1e6;
  const longest = Math.max(5 * heartbeatIntervalMs(maxValidityMs), maxAttemptMs(maxValidityMs), clockSkewMs);
  return Math.ceil((longest * (1 + rho)) / (1 - rho)) + 1;
}

/** The part of the bootstrap pause that is meant for a lease holder's new connection. */
export function reconnectAllowanceMs(maxValidityMs: number): number {
  return 2 * heartbeatIntervalMs(maxValidityMs);
}

export interface RenewalState {
  /** The time until the lease expires, on the local clock. */
  readonly remainingMs: number;
  /** The whole validity that a successful extension gives. */
  readonly validityMs: number;
  /** Extensions that failed since the last one that succeeded. */
  readonly failures: number;
  /** How long a failover may keep the quorum from answering. Default 0. */
  readonly failoverMs?: number;
}

/** The fraction of its validity after which a lease is extended. */
const EXTEND_AFTER = 1 / 3;
/** The lower limit for that fraction when a long failover calls for earlier extensions. */
const MIN_EXTEND_AFTER = 1 / 10;
const JITTER = 1 / 20;
/** The most extensions per validity period, even if all of them fail. A long failover raises it. */
const MAX_EXTENSIONS = 20;
/** A lease that barely outlasts a failover is retried this many times as often. */
const FAILOVER_URGENCY = 4;

/**
 * The delay before the next extension: a third of the validity, minus jitter that spreads out many leases. After a
 * failure it is a quarter of the remaining time. It is at least a twentieth of the validity, which bounds
 * the requests to a failing backend. `random` is uniform in [0, 1).
 *
 * The exception is a failover that takes longer than the two thirds that are left. Then the lease is extended earlier,
 * and retried more often, because only its last few seconds remain when the backend responds again.
 */
export function renewalDelayMs(state: RenewalState, random: number): number {
  const { remainingMs, validityMs, failures, failoverMs = 0 } = state;
  const shortestMs = validityMs / MAX_EXTENSIONS;
  const spreadMs = random * JITTER * validityMs;
  const usualReserveMs = (1 - EXTEND_AFTER) * validityMs;
  const isTight = failoverMs > usualReserveMs && canOutlastFailover(validityMs, failoverMs);

  if (failures === 0) {
    const reserveMs = isTight ? failoverMs : usualReserveMs;
    return Math.max(remainingMs - reserveMs - spreadMs, shortestMs);
  }
  const retryMs = Math.max(remainingMs / 4 - spreadMs / 4, shortestMs);
  return isTight ? retryMs / FAILOVER_URGENCY : retryMs;
}

/** Whether a lease that is extended as often as is reasonable survives a failover, whenever that begins. */
export function canOutlastFailover(validityMs: number, failoverMs: number): boolean {
  return failoverMs <= (1 - MIN_EXTEND_AFTER) * validityMs;
}
