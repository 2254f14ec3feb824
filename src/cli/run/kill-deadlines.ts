/** When to send SIGTERM and SIGKILL, so that the command is gone before its lease expires. */
import { renewalDelayMs, requestDeadlineMs } from "../../protocol/timing.js";
import { formatMs } from "../../config/duration.js";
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
 * The default grace period is a fifth of the validity, at most 10 s. Throws a {@link CommandLineError} if it is so
 * long that SIGTERM would be due before the first renewal can succeed.
 */
export function endingTimes(
  { ttlMs, validityMs }: { readonly ttlMs: number; readonly validityMs: number },
  graceMs: number | undefined,
): EndingTimes {
  const marginMs = Math.min(MAX_MARGIN_MS, Math.max(MIN_MARGIN_MS, validityMs * MARGIN_SHARE));
  const renewAfterMs = renewalDelayMs({ remainingMs: validityMs, validityMs, failures: 0 }, 0);
  const renewalMs = requestDeadlineMs(ttlMs);
  const maxGraceMs = Math.floor(validityMs - renewAfterMs - renewalMs - marginMs);
  const usualMs = Math.floor(Math.min(validityMs * DEFAULT_GRACE_SHARE, MAX_DEFAULT_GRACE_MS, maxGraceMs));

  if (graceMs === undefined) return { marginMs, graceMs: usualMs };
  if (graceMs <= maxGraceMs) return { marginMs, graceMs };
  const rule = `at most ${formatMs(maxGraceMs)} with --ttl ${formatMs(ttlMs)}; got ${formatMs(graceMs)}`;
  const text = `option --kill-grace must be ${rule}. Use a longer --ttl or a shorter --kill-grace`;
  throw new CommandLineError(EXIT.usage, text);
}
