/** The delays between the attempts of a waiting call. */
import { freeInMs, type Tally } from "../../protocol/tally.js";
import { courtesyPauseMs, retryDelayMs, SLOWEST_POLL_MS } from "../../protocol/delay-formulas.js";
import { MAX_WAKEABLE_MS } from "../../options/limits.js";
import type { LockerCore } from "../core.js";

/** The fraction by which the delay varies while a wake-up is expected, so that waiters don't all poll at once. */
const JITTER = 0.4;
/** Other waiters have already spread out while they polled quickly. */
const SLOW_POLL_JITTER = 0.1;
/** The lifetime of a ticket, as a multiple of the longest delay. A waiter that hasn't retried by then is presumed dead. */
const TICKET_LIFETIME = 1.2;
/** A candidate that has seen the same leader for this long expects a long wait. */
const SETTLED_LEADER_MS = 1_000;

export interface WaitState {
  readonly attempts: number;
  readonly expectsWakeUp: boolean;
  /** How long the call has seen the same holder. */
  readonly holderAgeMs: number;
  /** See `ResolvedAcquire`. */
  readonly isStandby: boolean;
}

/** The delay before the next attempt. If a wake-up is expected, polling only covers expired locks and lost wake-ups. */
export function backoffMs(
  { resolved: { retry }, system }: LockerCore,
  tally: Tally,
  wait: WaitState,
): number {
  const random = system.random();
  const slowMs = Math.min(slowPollMs(wait), retry.maxSlowPollMs);
  const isSlow = wait.expectsWakeUp || slowMs > retry.maxDelayMs;
  const jitter = wait.expectsWakeUp ? JITTER : SLOW_POLL_JITTER;
  const usualMs = isSlow ? slowMs * (1 - jitter * random) : retryDelayMs(wait.attempts, retry, random);

  // If the holder's lock expires soon, don't sleep much past that.
  const freeMs = freeInMs(tally);
  const delayMs = freeMs === undefined ? usualMs : Math.min(usualMs, freeMs + random * retry.minDelayMs);
  return Math.max(delayMs, 1);
}

/**
 * The longest delay that doesn't cost the waiter its turn. It depends on the holder's age, and not on the waiter's. If the
 * key keeps changing hands, the call that has waited longest would otherwise have the worst chance.
 */
function slowPollMs({ expectsWakeUp, holderAgeMs, isStandby }: WaitState): number {
  if (expectsWakeUp) return MAX_WAKEABLE_MS;
  return isStandby && holderAgeMs >= SETTLED_LEADER_MS ? SLOWEST_POLL_MS : courtesyPauseMs(holderAgeMs);
}

/** How long the backends keep a waiter's ticket. */
export function ticketMs({ resolved }: LockerCore): number {
  return TICKET_LIFETIME * Math.max(MAX_WAKEABLE_MS, resolved.retry.maxDelayMs);
}
