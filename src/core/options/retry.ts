/** The option `retry`, which a locker and a call both take in place of `waitMs`. */
import { InvalidOptionError } from "../errors/errors.js";
import { checkInteger, optionNames, rejectUnknownOptions } from "../errors/validate.js";
import { checkWait } from "./checks.js";
import { DEFAULTS, LIMITS } from "./limits.js";

/**
 * A fixed number of tries at a fixed interval, like redlock's `retryCount` and `retryDelay`. A call tries
 * again after `LOCK_HELD`, `NO_QUORUM` or `QUARANTINED`, and reports its last error. It never repeats a
 * callback.
 *
 * Each try is like a `tryAcquire`, so it takes up to five seconds while the backends are silent. Unlike
 * `waitMs`, retries keep no place in the queue for the lock, and aren't woken by a release.
 *
 * @example
 * ```ts
 * import type { Locker } from "quorum-lock";
 *
 * declare const locker: Locker;
 *
 * await locker.withLock("invoice:42", { retry: { count: 10, delayMs: 200 } }, () => console.log("billing"));
 * ```
 */
export interface RetryOptions {
  /** How many tries may follow the first, from 0 to 1,000,000. */
  readonly count: number;
  /** The pause between two tries, in milliseconds. Default 200. */
  readonly delayMs?: number | undefined;
}

/** {@link RetryOptions} after validation, with defaults applied. */
interface Retry {
  readonly count: number;
  readonly delayMs: number;
}

/** How long a call keeps asking. With a `retry`, `waitMs` is 0, because no single try waits. */
export interface Patience {
  readonly waitMs: number;
  readonly retry: Retry | undefined;
}

export const ONE_TRY: Patience = { waitMs: 0, retry: undefined };

const RETRY_OPTIONS = optionNames<RetryOptions>({ count: true, delayMs: true });

/** Either option replaces both of the `defaults`. Throws `INVALID_OPTION`. */
export function resolvePatience(
  { waitMs, retry }: { readonly waitMs?: number | undefined; readonly retry?: RetryOptions | undefined },
  defaults: Patience,
): Patience {
  if (retry === undefined) return waitMs === undefined ? defaults : { waitMs: checkWait(waitMs), retry };
  if (waitMs !== undefined) {
    throw new InvalidOptionError("waitMs", "omitted if retry is set, because they are alternatives", waitMs);
  }
  if (typeof retry !== "object" || Array.isArray(retry)) {
    throw new InvalidOptionError("retry", "an object such as { count: 10, delayMs: 200 }", retry);
  }

  rejectUnknownOptions(retry, RETRY_OPTIONS, "the options of retry");
  const { count, delayMs = DEFAULTS.retryDelayMs } = retry;
  checkInteger("retry.count", count, { min: 0, max: LIMITS.maxRetryCount });
  checkInteger("retry.delayMs", delayMs, { min: 0, max: LIMITS.maxWaitMs });
  return { waitMs: 0, retry: { count, delayMs } };
}
