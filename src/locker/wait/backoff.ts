/** The delays between the attempts of a waiting call. */
import { freeInMs, type Tally } from "../../protocol/tally.js";
import { retryDelayMs } from "../../protocol/timing.js";
import { MAX_WAKEABLE_MS } from "../../options/limits.js";
import type { LockerCore } from "../core.js";

/** The fraction by which the delay varies while a wake-up is expected, so that waiters don't all poll at once. */
const JITTER = 0.4;
/** The lifetime of a ticket, as a multiple of the longest delay. A waiter that hasn't retried by then is presumed dead. */
const TICKET_LIFETIME = 1.2;

/** The delay before the next attempt. If a wake-up is expected, polling only covers expired locks and lost wake-ups. */
export function backoffMs(
  { resolved: { retry }, system }: LockerCore,
  tally: Tally,
  { attempts, expectsWakeUp }: { readonly attempts: number; readonly expectsWakeUp: boolean },
): number {
  const random = system.random();
  const usualMs = expectsWakeUp
    ? retry.maxWakeableMs * (1 - JITTER * random)
    : retryDelayMs(attempts, retry, random);

  // If the holder's lock expires soon, don't sleep much past that.
  const freeMs = freeInMs(tally);
  const delayMs = freeMs === undefined ? usualMs : Math.min(usualMs, freeMs + random * retry.minDelayMs);
  return Math.max(delayMs, 1);
}

/** How long the backends keep a waiter's ticket. */
export function ticketMs({ resolved }: LockerCore): number {
  return TICKET_LIFETIME * Math.max(MAX_WAKEABLE_MS, resolved.retry.maxDelayMs);
}
