/** Pauses, deadlines and the time for an extension. All durations in milliseconds. */

/** Bounds of the pause between two attempts. */
export interface RetryBounds {
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
}

/**
 * The pause before the next attempt: uniform between the lower bound and one that doubles each time, so that
 * one of several contenders wins after a split vote. `random` is uniform in [0, 1).
 */
export function retryDelayMs(attempts: number, bounds: RetryBounds, random: number): number {
  const doublings = Math.min(attempts, 30);
  const ceiling = Math.min(bounds.maxDelayMs, bounds.minDelayMs * 2 ** doublings);
  return bounds.minDelayMs + random * Math.max(0, ceiling - bounds.minDelayMs);
}

/** The longest wait for one answer, however long the TTL, unless the backends are known to be slower. */
export const MAX_REQUEST_DEADLINE_MS = 2_000;
/** The largest part of a TTL that waiting for answers may take. The holder needs the rest. */
const MAX_ANSWERS_PART = 3 / 4;

/**
 * The time for one backend to answer before it counts as a fault: a fifth of the TTL, at most {@link
 * MAX_REQUEST_DEADLINE_MS}. An attempt with a hung backend then still leaves most of the TTL to the holder.
 */
export function requestDeadlineMs(ttlMs: number): number {
  return Math.min(ttlMs / 5, MAX_REQUEST_DEADLINE_MS);
}

/**
 * The deadline for backends that are far away: twice the peak latency of the slowest one in a quorum,
 * `slowMs`, as long as a quarter of the TTL is left to the holder. Pass Infinity where no latency is known;
 * this allows {@link MAX_REQUEST_DEADLINE_MS}.
 */
export function adaptiveDeadlineMs(ttlMs: number, slowMs: number): number {
  const wantedMs = slowMs === Infinity ? MAX_REQUEST_DEADLINE_MS : 2 * slowMs;
  return Math.max(requestDeadlineMs(ttlMs), Math.min(wantedMs, ttlMs * MAX_ANSWERS_PART));
}

/**
 * The longest time from the first request of an attempt to its win, however long its TTL: 2 seconds, or half
 * of `maxTtlMs`, the longest TTL of the deployment. So a grant that a backend forgot wins nothing after that
 * time, and the backend may take back the lock of another lease.
 */
export function maxAttemptMs(maxTtlMs: number): number {
  return Math.min(MAX_REQUEST_DEADLINE_MS, maxTtlMs / 2);
}

/** The interval at which a process with a lease looks at every backend, in milliseconds. */
export function heartbeatIntervalMs(maxTtlMs: number): number {
  return Math.min(500, maxTtlMs / 20);
}

/**
 * The pause before a bootstrap, in milliseconds by the local clock. Whoever holds a lease needs that time to
 * notice that all backends forgot it: up to two intervals between looks, as much for a new connection, and half
 * of it for the round trips. All attempts that began before the loss end meanwhile, and the wall clocks of all
 * clients pass the tokens of the past.
 */
export function bootstrapPauseMs(
  { maxTtlMs, clockSkewMs }: { readonly maxTtlMs: number; readonly clockSkewMs: number },
  driftPpm: number,
): number {
  const rho = driftPpm / 1e6;
  const longest = Math.max(5 * heartbeatIntervalMs(maxTtlMs), maxAttemptMs(maxTtlMs), clockSkewMs);
  return Math.ceil((longest * (1 + rho)) / (1 - rho)) + 1;
}

export interface RenewalState {
  /** Until the end of validity, by the local clock. */
  readonly remainingMs: number;
  /** The whole validity that a successful extension gives. */
  readonly validityMs: number;
  /** Extensions that failed since the last one that succeeded. */
  readonly failures: number;
  /** How long a failover may keep the quorum from answering. Default 0. */
  readonly failoverMs?: number;
}

/** The part of the validity after which a lease is extended. */
const EXTEND_AFTER = 1 / 3;
/** The same part where a failover calls for earlier extensions, at the least. */
const MIN_EXTEND_AFTER = 1 / 10;
const JITTER = 1 / 20;
/** The most extensions in one validity, also when all of them fail. */
const MAX_EXTENSIONS = 20;
/** A lease that barely outlasts a failover is retried this many times as often. */
const FAILOVER_URGENCY = 4;

/**
 * The pause before the next extension: a third of the validity, a little less at random so that many leases
 * spread out. After a failure it is a quarter of the time that remains. It is never less than a twentieth of
 * the validity, so that a failing backend gets a bounded number of requests. `random` is uniform in [0, 1).
 *
 * If a failover takes longer than the two thirds that are left then, the lease is extended earlier. It is also retried
 * more often, because only its last few seconds remain when the backend answers again.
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
