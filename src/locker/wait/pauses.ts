/** The pauses between the attempts of one call, in milliseconds. */
import { freeInMs, type Tally } from "../../protocol/tally.js";
import { retryDelayMs } from "../../protocol/timing.js";
import type { VoteReport } from "../../errors/errors.js";
import { MAX_WAKEABLE_MS } from "../../options/limits.js";
import type { LockerCore } from "../core.js";

/** The part by which the pause varies while a wake-up is expected, so that waiters do not ask together. */
const PAUSE_SPREAD = 0.4;
/** The life of a ticket, in longest pauses. A waiter that does not ask again by then is dead. */
const TICKET_PAUSES = 1.2;
/** Repetitions after a split vote, without a wait. Each time fewer are left to split it. */
const MAX_SPLIT_TRIES = 6;
/** A lock counts as the same one if it has aged by this part of the time between two attempts. The rest is jitter. */
const STEADY_PART = 0.75;

/** The pause before the next attempt. Where a wake-up is expected, asking is only a backstop. */
export function nextPauseMs(
  { resolved: { retry }, system }: LockerCore,
  tally: Tally,
  { attempts, expectsWakeUp }: { readonly attempts: number; readonly expectsWakeUp: boolean },
): number {
  const random = system.random();
  const planned = expectsWakeUp
    ? retry.maxWakeableMs * (1 - PAUSE_SPREAD * random)
    : retryDelayMs(attempts, retry, random);
  const free = freeInMs(tally);
  // When the other lock ends soon, there is no point in sleeping far past its end.
  const wanted = free === undefined ? planned : Math.min(planned, free + random * retry.minDelayMs);
  return Math.max(wanted, 1);
}

/**
 * The pause of a call that does not wait, after its split vote number `splits`: half a round trip, in which others give
 * their votes back, and a random part of a range that grows. Infinity after enough tries.
 */
export function splitPauseMs({ system }: LockerCore, votes: readonly VoteReport[], splits: number): number {
  const random = system.random();
  if (splits > MAX_SPLIT_TRIES) return Infinity;
  const answered = votes.filter(({ vote }) => vote === "held" || vote === "granted");
  return Math.max(1, ...answered.map(({ elapsedMs }) => elapsedMs)) * (0.5 + splits * random);
}

/**
 * True if a quorum of backends still has the locks that they had an attempt ago, `elapsedMs` earlier: their remaining
 * time has run down. The votes of a split would have been released by now, so this is a holder that lacks one backend.
 */
export function isHeldSteadily(
  { quorum }: LockerCore,
  earlier: readonly VoteReport[],
  later: readonly VoteReport[],
  elapsedMs: number,
): boolean {
  const steady = later.filter(({ backend, vote, remainingMs = Infinity }) => {
    const before = earlier.find((each) => each.backend === backend && each.vote === "held");
    return vote === "held" && remainingMs <= (before?.remainingMs ?? 0) - STEADY_PART * elapsedMs;
  });
  return steady.length >= quorum;
}

/** The time for which the servers keep the ticket of a waiter. */
export function ticketMs({ resolved }: LockerCore): number {
  return TICKET_PAUSES * Math.max(MAX_WAKEABLE_MS, resolved.retry.maxDelayMs);
}
