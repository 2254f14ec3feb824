/** What every way to run a job once has in common: its options, and the argument that the job receives. */
import { InvalidOptionError } from "../../core/errors/errors.js";
import { checkInteger } from "../../core/errors/validate.js";
import type { Lease } from "../../core/locker/lease.js";
import { oneOf } from "../../core/options/checks.js";
import { LIMITS } from "../../core/options/limits.js";
import type { RetryPolicy } from "../rules/retry.js";

/** The options that `schedule` and `runOnce` share. */
export interface RunOptions {
  /**
   * How many times a run is retried after it failed, timed out, or lost its lock or its host; at most 100.
   * Any host may start a retry. Each attempt acquires the lock again, so it has a higher fencing token than
   * the one before.
   *
   * A run keeps the limit with which it started, so raising this only affects later runs. An attempt that is
   * handed over during a shutdown uses up no retry.
   *
   * Default 0, because some jobs, such as payments, are not safe to repeat. With retries, a run that has
   * succeeded may also start again if its host dies right afterwards.
   */
  readonly retries?: number | undefined;
  /**
   * How long to wait before each retry, in milliseconds; at most one day. The lock is free in the meantime. A
   * run keeps trying for `retries` times this long, so `retries: 48, retryDelayMs: 600_000` outlasts an
   * outage of 8 hours. If a host dies during an attempt, another one takes over without this delay.
   *
   * Default: 2 seconds, and then twice as long each time, up to a minute. With that, `retries: 3` lasts only
   * 14 seconds.
   */
  readonly retryDelayMs?: number | undefined;
  /**
   * How long one attempt may take, in milliseconds. After that, its `signal` aborts and the attempt is
   * recorded as timed out. The lock is kept until the job returns, so a job that ignores its signal blocks
   * later runs. Default: no limit.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * What to do if the backends can't tell whether a run has already started, because they lost data, were
   * reconfigured or were first used after its scheduled time. "run" risks a duplicate run, and "skip" a
   * missed one.
   *
   * `schedule` defaults to "skip", unless the job has retries. `runOnce` defaults to "run": it doesn't watch
   * the backends between runs, so it would skip the first run after every restart of a backend that isn't
   * durable.
   */
  readonly ifUnknown?: "run" | "skip" | undefined;
}

/** The argument passed to a job by `schedule` and `runOnce`. */
export interface ScheduledRun {
  /**
   * The scheduled time, which is the same on every host. With `everyMs`, and for a new manual run, it is the
   * start.
   */
  readonly scheduledAt: Date;
  /**
   * The `scheduledAt` of the last run that succeeded before this one. A job that processes the time from
   * there to `scheduledAt` leaves no gap, even if runs fail or are missed. Undefined if the history shows no
   * success, as for a new job, or after the backends have lost their data. A retry or a repeat gets the
   * original run's value.
   */
  readonly previousRunAt: Date | undefined;
  /**
   * 1 for the first attempt, and higher for a retry or after a handover. Handovers can take it beyond
   * `retries + 1`.
   */
  readonly attempt: number;
  readonly lease: Lease;
  /**
   * Same as `lease.signal`. Aborts when the lock is lost, when this attempt throws, with the `signal` of
   * `runOnce`, or with a `TimeoutError` after `timeoutMs`. For a run with retries, it also aborts with a
   * `ShutdownError` halfway through a drain: finish the current step, and call `throwIfAborted()`. An attempt
   * that returns after that has not succeeded, because it may have stopped halfway.
   */
  readonly signal: AbortSignal;
}

/** @internal */
export interface RunPolicy extends RetryPolicy {
  readonly timeoutMs: number | undefined;
  readonly ifUnknown: "run" | "skip";
}

/** @internal */
export const MAX_RETRIES = 100;
/** @internal */
export const MAX_RETRY_DELAY_MS = 86_400_000;

/** Throws `INVALID_OPTION`. @internal */
export function resolveRunOptions(options: RunOptions, defaultIfUnknown: "run" | "skip"): RunPolicy {
  const { retries = 0, retryDelayMs, timeoutMs } = options;
  checkInteger("retries", retries, { min: 0, max: MAX_RETRIES });
  if (retryDelayMs !== undefined) {
    checkInteger("retryDelayMs", retryDelayMs, { min: 1, max: MAX_RETRY_DELAY_MS }, " (one day)");
    if (options.retries === undefined)
      throw new InvalidOptionError("retryDelayMs", "omitted unless retries is set", retryDelayMs);
  }
  if (timeoutMs !== undefined) checkInteger("timeoutMs", timeoutMs, { min: 1, max: LIMITS.maxTimeoutMs });

  // A job with retries has declared that it can safely start again.
  const { ifUnknown = retries > 0 ? "run" : defaultIfUnknown } = options;
  return {
    maxAttempts: retries + 1,
    retryDelayMs,
    timeoutMs,
    ifUnknown: oneOf("ifUnknown", ifUnknown, ["run", "skip"]),
  };
}
