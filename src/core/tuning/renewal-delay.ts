/** When a lease is extended. All durations are in milliseconds. */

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
 * The delay before the next extension: a third of the validity, minus jitter that spreads out many leases.
 * After a failure it is a quarter of the remaining time. It is at least a twentieth of the validity, which
 * bounds the requests to a failing backend. `random` is uniform in [0, 1).
 *
 * The exception is a failover that takes longer than the two thirds that are left. Then the lease is extended
 * earlier, and retried more often, because only its last few seconds remain when the backend responds again.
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
function canOutlastFailover(validityMs: number, failoverMs: number): boolean {
  return failoverMs <= (1 - MIN_EXTEND_AFTER) * validityMs;
}
