/**
 * The delays between the attempts of a waiting call. All durations are in milliseconds.
 *
 * Retries after a collision or a fault use exponential backoff with jitter (Brooker, "Exponential Backoff and
 * Jitter", 2015).
 */
import { isEnough } from "../protocol/quorum.js";
import { freeInMs, type Tally } from "../protocol/tally.js";

/** The bounds of the delay between two attempts. */
export interface RetryBounds {
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
}

export interface BackoffBounds extends RetryBounds {
  /** The longest delay while a wake-up is expected, or one holder keeps the key. */
  readonly maxSlowPollMs: number;
}

export interface WaitState {
  readonly attempts: number;
  /** How long the latest attempt took. */
  readonly attemptMs: number;
  /** The call is in the backends' wait queues. */
  readonly hasTicket: boolean;
  readonly expectsWakeUp: boolean;
  /** How long the call has seen the same holder. */
  readonly holderAgeMs: number;
  /** True if its kind of call waits as a "standby"; see `options/call-kinds.ts`. */
  readonly isStandby: boolean;
}

/**
 * The longest delay between attempts for a waiter that expects a wake-up. It still has to poll, because a
 * wake-up can get lost, and a lock that expires wakes nobody.
 */
export const MAX_WAKEABLE_MS = 1_250;
/**
 * The longest delay of a waiter that can't be woken, and so the longest that a released key goes unnoticed.
 */
export const SLOWEST_POLL_MS = 980;
const MIN_FAIRNESS_PAUSE_MS = 50;
/** What the pauses cost a host that locks a key in a loop. */
const FAIRNESS_FRACTION = 1 / 20;
/**
 * The fraction by which the delay varies while a wake-up is expected, so that waiters don't all poll at once.
 */
const JITTER = 0.4;
/** Other waiters have already spread out while they polled quickly. */
const SLOW_POLL_JITTER = 0.1;
/**
 * A waiter may sleep this many times as long as its attempt took. A fleet whose polls slow the server down
 * then polls less.
 */
const SLEEP_PER_ATTEMPT = 20;
/**
 * The lifetime of a ticket, as a multiple of the longest delay. A waiter that hasn't retried by then is
 * presumed dead.
 */
const TICKET_LIFETIME = 1.2;
/** A candidate that has seen the same leader for this long expects a long wait. */
const SETTLED_LEADER_MS = 1_000;

/**
 * The delay before a waiting call's next attempt. If a wake-up is expected, polling only covers expired locks
 * and lost wake-ups. `random` is uniform in [0, 1).
 */
export function backoffMs(retry: BackoffBounds, tally: Tally, wait: WaitState, random: number): number {
  const slowMs = Math.min(slowPollMs(wait), retry.maxSlowPollMs);
  const isSlow = wait.expectsWakeUp || slowMs > retry.maxDelayMs;
  const jitter = wait.expectsWakeUp ? JITTER : SLOW_POLL_JITTER;
  const heldMs = Math.min(Math.max(slowMs, SLEEP_PER_ATTEMPT * wait.attemptMs), retry.maxDelayMs);
  const bounds = mayPollEagerly(tally, wait) ? { ...retry, maxDelayMs: heldMs } : retry;
  const usualMs = isSlow ? slowMs * (1 - jitter * random) : retryDelayMs(wait.attempts, bounds, random);

  // If the holder's lock expires soon, don't sleep much past that.
  const freeMs = freeInMs(tally);
  const delayMs = freeMs === undefined ? usualMs : Math.min(usualMs, freeMs + random * retry.minDelayMs);
  return Math.max(delayMs, 1);
}

/**
 * A held key is no collision. If its waiters backed off, it would stand idle after a release, or go to a
 * newcomer.
 *
 * But eager polls must not keep the holder from a vote that it lacks. Suppose the holder has A and B:
 *
 * - If A hangs, the holder needs C, whose vote the waiters would keep taking and giving back. So a quorum
 *   must show the same lock.
 * - If a waiter has a ticket, C reserves the key for it whenever it gives the vote back. Polls that are
 *   closer together than a reservation lasts would keep the holder off C for the whole wait. So every backend
 *   must show a lock.
 */
function mayPollEagerly({ quorum, votes }: Tally, { hasTicket }: WaitState): boolean {
  const fences = votes.map((vote) => (vote?.kind === "held" ? vote.holderFence : undefined));
  if (hasTicket && fences.includes(undefined)) return false;
  return fences.some((fence) => fence !== undefined && isEnough(quorum, fences, (each) => each === fence));
}

/**
 * The usual delay, which other retries use too. It is uniform between the minimum and a ceiling that doubles
 * each time, so that contenders who have split the votes don't keep colliding. `random` is uniform in [0, 1).
 */
export function retryDelayMs(attempts: number, bounds: RetryBounds, random: number): number {
  const doublings = Math.min(attempts, 30);
  const ceiling = Math.min(bounds.maxDelayMs, bounds.minDelayMs * 2 ** doublings);
  return bounds.minDelayMs + random * Math.max(0, ceiling - bounds.minDelayMs);
}

/**
 * The longest delay that doesn't cost the waiter its turn. It depends on the holder's age, and not on the
 * waiter's. If the key keeps changing hands, the call that has waited longest would otherwise have the worst
 * chance.
 */
function slowPollMs({ expectsWakeUp, holderAgeMs, isStandby }: WaitState): number {
  if (expectsWakeUp) return MAX_WAKEABLE_MS;
  return isStandby && holderAgeMs >= SETTLED_LEADER_MS ? SLOWEST_POLL_MS : fairnessPauseMs(holderAgeMs);
}

/**
 * How long a host leaves a key alone after holding it for `heldMs`, where waiters can only poll. A waiter
 * that has seen the same holder for `heldMs` may therefore sleep this long without missing its turn.
 */
export function fairnessPauseMs(heldMs: number): number {
  return Math.min(Math.max(MIN_FAIRNESS_PAUSE_MS, FAIRNESS_FRACTION * heldMs), SLOWEST_POLL_MS);
}

/** How long the backends keep a waiter's ticket. */
export function ticketMs({ maxDelayMs }: RetryBounds): number {
  return TICKET_LIFETIME * Math.max(MAX_WAKEABLE_MS, maxDelayMs);
}
