/** When to send SIGTERM and SIGKILL, so that the command is gone before its lease expires. */
import { formatMs } from "../../../core/errors/format.js";
import { renewalDelayMs } from "../../../core/tuning/renewal-delay.js";
import { renewalAllowanceMs } from "../../../core/protocol/deadlines.js";
import { trustedTtlMs, validityMs, type ClockBounds } from "../../../core/protocol/validity.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { before, type SharedInstant } from "./shared-clock.js";

/** One renewal, the grace period and the margin must all fit into a lease's validity. */
export const MIN_RUN_TTL_MS = 1000;

// The margin gives SIGKILL time to take effect on a busy host.
const MARGIN_SHARE = 1 / 10;
const MIN_MARGIN_MS = 100;
const MAX_MARGIN_MS = 1000;
const DEFAULT_GRACE_SHARE = 1 / 5;
const MAX_DEFAULT_GRACE_MS = 10_000;

export interface EndingTimes {
  /** From SIGTERM to SIGKILL, in milliseconds. */
  readonly graceMs: number;
  /** From SIGKILL to the lease's expiry, in milliseconds. */
  readonly marginMs: number;
}

export interface EndingInstants {
  readonly terminateAt: SharedInstant;
  readonly killAt: SharedInstant;
}

export function endingInstants(validUntil: SharedInstant, times: EndingTimes): EndingInstants {
  const killAt = before(validUntil, times.marginMs);
  return { terminateAt: before(killAt, times.graceMs), killAt };
}

/**
 * The default grace period is a fifth of the validity, at most 10 s. Throws a {@link CommandLineError} if it
 * is so long that SIGTERM would be due before the first renewal can succeed.
 */
export function endingTimes(
  { ttlMs, killGraceMs }: { readonly ttlMs: number; readonly killGraceMs: number | undefined },
  bounds: ClockBounds,
): EndingTimes {
  const wholeMs = validityMs(ttlMs, bounds);
  const marginMs = marginMsOf(wholeMs);
  const limitMs = maxGraceMs(ttlMs, bounds);
  const usualMs = Math.floor(Math.min(wholeMs * DEFAULT_GRACE_SHARE, MAX_DEFAULT_GRACE_MS, limitMs));

  if (killGraceMs === undefined) return { marginMs, graceMs: usualMs };
  if (killGraceMs <= limitMs) return { marginMs, graceMs: killGraceMs };

  const { maxValidityMs } = bounds;
  const cause =
    ttlMs > maxValidityMs ? `--max-validity ${formatMs(maxValidityMs)}` : `--ttl ${formatMs(ttlMs)}`;
  const remedy =
    killGraceMs <= maxGraceMs(maxValidityMs, bounds)
      ? "Use a longer --ttl or a shorter --kill-grace"
      : "Use a shorter --kill-grace";
  const rule = `at most ${formatMs(limitMs)} with ${cause}; got ${formatMs(killGraceMs)}`;
  throw new CommandLineError(EXIT.usage, `option --kill-grace must be ${rule}. ${remedy}`);
}

function marginMsOf(wholeMs: number): number {
  return Math.min(MAX_MARGIN_MS, Math.max(MIN_MARGIN_MS, wholeMs * MARGIN_SHARE));
}

function maxGraceMs(ttlMs: number, bounds: ClockBounds): number {
  const wholeMs = validityMs(ttlMs, bounds);
  const renewAfterMs = renewalDelayMs({ remainingMs: wholeMs, validityMs: wholeMs, failures: 0 }, 0);
  const renewalMs = renewalAllowanceMs(trustedTtlMs(ttlMs, bounds));
  return Math.floor(wholeMs - renewAfterMs - renewalMs - marginMsOf(wholeMs));
}
