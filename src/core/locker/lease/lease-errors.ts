/** The errors of a lease's methods, and what they say about the cause. */
import { InvalidOptionError, LeaseLostError, NoQuorumError } from "../../errors/errors.js";
import { explainOutage } from "../../errors/explain-outage.js";
import { formatKey, formatMs } from "../../errors/format.js";
import { checkTtl } from "../../options/checks.js";
import { longestExtensionMs } from "../../protocol/owner.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import { validityMs, type ClockBounds } from "../../protocol/validity.js";
import type { LockerContext } from "../context.js";
import type { Lease } from "../lease.js";
import { availabilityAtFailure, completeVotes } from "../status/availability.js";
import type { ExtensionOutcome } from "../vote/extend.js";

/** Why a lease has expired, if we can tell. */
export interface LossCause {
  /** How long the event loop was blocked. */
  readonly blockedMs?: number;
  /** What was wrong with the backends. */
  readonly outage?: string;
}

/**
 * `blockedMs` counts from the lease's last extension. A lease is renewed with two thirds of its validity
 * left, so a block that took less than half of it can't be the cause by itself.
 */
export function causeOfExpiry(
  context: LockerContext,
  { blockedMs, ttlMs }: { readonly blockedMs: number; readonly ttlMs: number },
): LossCause {
  const wasBlocked = blockedMs >= validityMs(ttlMs, context.clockBounds) / 2;
  const { hasQuorum, impaired } = availabilityAtFailure(context);
  return {
    ...(wasBlocked && { blockedMs: Math.floor(blockedMs) }),
    ...(!hasQuorum && impaired.length > 0 && { outage: explainOutage(impaired).cause }),
  };
}

/** For `assertHeld(forMs)` on a lease that is valid, but not for that long. */
export function tooShortError(
  lease: Pick<Lease, "key" | "token">,
  { remainingMs, forMs }: { readonly remainingMs: number; readonly forMs: number },
  clockBounds: ClockBounds,
): LeaseLostError {
  const mostMs = Math.floor(validityMs(clockBounds.maxValidityMs, clockBounds));
  const limit =
    forMs > mostMs
      ? `; maxValidityMs limits every lease to ${formatMs(mostMs)} at a time, whatever its TTL`
      : "";
  const what =
    `lease on ${formatKey(lease.key)} with token ${lease.token} has ${formatMs(remainingMs)} of ` +
    `validity left, but ${formatMs(forMs)} are required${limit}`;
  return new LeaseLostError(lease, "too-short", { what });
}

/** Returns the TTL that was passed to `extend`, or throws `INVALID_OPTION`. */
export function checkExtension(ttlMs: number, owner: string, { maxValidityMs }: ClockBounds): number {
  const longestMs = longestExtensionMs(owner, maxValidityMs);
  if (checkTtl("extend({ ttlMs })", ttlMs) <= longestMs) return ttlMs;

  const rule = `at most ${longestMs} for this lease (the TTL that it was acquired with, or maxValidityMs if that is more)`;
  const message =
    `extend({ ttlMs }) must be ${rule}; got ${ttlMs}. To hold the lock until your work is done, rely on automatic ` +
    "renewal instead. To keep others out after the work, use withLock with minHoldMs";
  throw new InvalidOptionError("extend({ ttlMs })", rule, ttlMs, message);
}

/** Throws `LEASE_LOST` if the lease has ended, and `NO_QUORUM` if too few backends have confirmed. */
export function checkExtended(
  lease: Pick<Lease, "key" | "assertHeld"> & { readonly context: LockerContext },
  { kind, votes }: ExtensionOutcome,
  startedAt: Instant,
): void {
  const { context, key } = lease;
  lease.assertHeld();
  if (kind === "extended") return;

  const waitedMs = elapsedMs(startedAt, context.system.now());
  const data = {
    key,
    votes: completeVotes(context, votes()),
    attempts: 1,
    waitedMs,
    retryAfterMs: undefined,
  };
  throw context.servers.problem() ?? new NoQuorumError(data);
}

export function notDetachableError(key: string): InvalidOptionError {
  const message =
    `lock ${formatKey(key)} is being renewed, so it can't be detached. Acquire it with ` +
    "keepAlive: false, and a ttlMs that says how long the lock may last";
  return new InvalidOptionError("keepAlive", "false for a lease that is detached", true, message);
}

/** The error that `assertHeld(forMs)` would throw, or undefined if the lease is valid for that long. */
export function lossOf(lease: Pick<Lease, "assertHeld">, forMs?: number): LeaseLostError | undefined {
  try {
    lease.assertHeld(forMs);
    return undefined;
  } catch (error) {
    if (error instanceof LeaseLostError) return error;
    throw error;
  }
}
