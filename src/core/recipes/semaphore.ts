/** A semaphore, built from one exclusive lock per permit. */
import { optionNames, rejectUnknownOptions, checkInteger } from "../errors/validate.js";
import { runUnder } from "../locker/hold/run-under.js";
import type { Lease } from "../locker/lease.js";
import { unlessHeld } from "../locker/report/acquire-failure.js";
import {
  resolveAcquire,
  resolveCallback,
  resolveTry,
  type AcquireOptions,
  type CallbackOptions,
  type ResolvedAcquire,
} from "../options/calls.js";
import { LIMITS } from "../options/limits.js";
import { acquireAny } from "./acquire-any.js";
import { Permits, type HeldPermit } from "./permits.js";
import { checkName, optionsAndCallback, type RecipeContext } from "./recipe.js";

/** Options for `locker.semaphore`. */
export interface SemaphoreOptions {
  /**
   * The number of permits, an integer from 1 to 100. All clients should use the same value. If they don't,
   * the largest value applies, without a warning. So a lower limit only takes effect once every client has
   * it.
   */
  readonly permits: number;
}

/** The lease of one permit. */
export interface PermitLease extends Lease {
  /**
   * The permit's number, starting at 1. No two holders have the same number at once, so you can use it to
   * select a port or a device. {@link Lease.token} only increases within one permit. {@link Lease.key} names
   * that permit, so guards compare the right tokens.
   */
  readonly permit: number;
}

/**
 * Limits the number of concurrent holders across all hosts. It doesn't exclude a plain lock or a read/write
 * lock of the same name.
 */
export interface Semaphore {
  /**
   * Runs `callback` with a permit, renews the lease while it runs, and releases the permit afterwards.
   * Settles as {@link Locker.withLock} does.
   */
  withPermit<T>(callback: (lease: PermitLease) => T | Promise<T>): Promise<T>;
  withPermit<T>(options: CallbackOptions, callback: (lease: PermitLease) => T | Promise<T>): Promise<T>;
  /**
   * Acquires a permit, waiting for up to `waitMs`. Renews the lease and rejects as {@link Locker.acquire}
   * does.
   */
  acquire(options?: AcquireOptions): Promise<PermitLease>;
  /** Resolves to a permit, or to undefined if all are held. Rejects as {@link Locker.tryAcquire} does. */
  tryAcquire(options?: Omit<AcquireOptions, "waitMs">): Promise<PermitLease | undefined>;
}

const KNOWN = optionNames<SemaphoreOptions>({ permits: true });

type Callback<T> = (lease: PermitLease) => T | Promise<T>;

/** Throws `INVALID_KEY` or `INVALID_OPTION`. @internal */
export function createSemaphore(context: RecipeContext, name: string, options: SemaphoreOptions): Semaphore {
  rejectUnknownOptions(options, KNOWN, "the semaphore options");
  const count = checkInteger("permits", options.permits, { min: 1, max: LIMITS.maxPermits });
  const permits = new Permits(context, { name: checkName(name), unit: "permit", count });
  const { resolved } = context.core;

  function acquire(wanted: ResolvedAcquire): Promise<HeldPermit> {
    return context.runCall(name, wanted, (wait) => acquireAny(permits, wanted, wait));
  }

  return {
    async withPermit<T>(first: CallbackOptions | Callback<T>, second?: Callback<T>): Promise<T> {
      const [wanted, callback] = optionsAndCallback("withPermit", first, second);
      const options = resolveCallback(wanted, resolved);
      return runUnder(await acquire(options), { key: name, timeoutMs: options.callbackTimeoutMs }, callback);
    },
    acquire: async (wanted = {}) => acquire(resolveAcquire(wanted, resolved, "manual")),
    tryAcquire: async (wanted = {}) => unlessHeld(acquire(resolveTry(wanted, resolved))),
  };
}
