/** A semaphore, built from one exclusive lock per permit. */
import { optionNames, rejectUnknownOptions, checkInteger } from "../../errors/validate.js";
import {
  LeaseView,
  runUnder,
  type CallbackScope,
  type Engine,
  type HeldLease,
  type Lease,
} from "../../locker/engine.js";
import {
  resolveAcquire,
  resolveCallback,
  resolveTry,
  type AcquireOptions,
  type CallbackOptions,
  type ResolvedAcquire,
  type ResolvedCallback,
} from "../../options/calls.js";
import { LIMITS } from "../../options/limits.js";
import { skipUnlessEnclosed } from "../../plain/enclosing-run.js";
import { Group, permitKey } from "./group.js";
import { callbackMethods, checkName, skipIfRefused } from "../../plain/methods.js";
import { takeAny } from "./take-any.js";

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
   * Like `withPermit`, but resolves to undefined without running `callback` if all permits are held.
   * Otherwise it resolves to `{ result }`. In an outage it rejects, as {@link Locker.tryWithLock} does.
   *
   * @example
   * ```ts
   * import type { Semaphore } from "quorum-lock";
   *
   * export async function handle(exports: Semaphore, render: () => Promise<string>) {
   *   const ran = await exports.tryWithPermit(render);
   *   return ran ? new Response(ran.result) : new Response("too many exports", { status: 429 });
   * }
   * ```
   */
  tryWithPermit<T>(
    callback: (lease: PermitLease) => T | Promise<T>,
  ): Promise<{ readonly result: T } | undefined>;
  tryWithPermit<T>(
    options: Omit<CallbackOptions, "waitMs">,
    callback: (lease: PermitLease) => T | Promise<T>,
  ): Promise<{ readonly result: T } | undefined>;
  /**
   * Acquires a permit, waiting for up to `waitMs`. Renews the lease and rejects as {@link Locker.acquire}
   * does.
   */
  acquire(options?: AcquireOptions): Promise<PermitLease>;
  /** Resolves to a permit, or to undefined if all are held. Rejects as {@link Locker.tryAcquire} does. */
  tryAcquire(options?: Omit<AcquireOptions, "waitMs">): Promise<PermitLease | undefined>;
}

const KNOWN = optionNames<SemaphoreOptions>({ permits: true });

/** Throws `INVALID_KEY` or `INVALID_OPTION`. @internal */
export function createSemaphore(engine: Engine, name: string, options: SemaphoreOptions): Semaphore {
  rejectUnknownOptions(options, KNOWN, "the semaphore options");
  const count = checkInteger("permits", options.permits, { min: 1, max: LIMITS.maxPermits });
  const permits = new Group(engine, checkName(name), "permit", count);
  const { resolved } = engine;

  function take(wanted: ResolvedAcquire): Promise<HeldLease> {
    const call = engine.begin(name, wanted);
    return engine.run(call, () =>
      takeAny(call, permits).catch((error: unknown) => permits.restate(call, error)),
    );
  }

  const viewOf = (lease: HeldLease, scope?: CallbackScope): PermitLease =>
    new LeaseView(lease, scope, permits.keys.indexOf(lease.key) + 1);

  // With more permits, an enclosing `run` can't be the only holder in the way.
  const skip = (error: unknown, { signal }: ResolvedAcquire): Promise<undefined> =>
    count === 1
      ? skipUnlessEnclosed(engine, error, { key: permitKey(name, "permit", 1), signal })
      : skipIfRefused(error);

  const { waiting, trying } = callbackMethods<PermitLease, ResolvedCallback>(
    "Permit",
    (wanted) => resolveCallback(wanted, resolved),
    async (wanted, callback) => {
      const lease = await take(wanted);
      const options = { key: name, timeoutMs: wanted.callbackTimeoutMs };
      return runUnder(lease, options, (scope) => callback(viewOf(lease, scope)));
    },
    skip,
  );
  return {
    withPermit: waiting,
    tryWithPermit: trying,
    acquire: async (wanted = {}) => viewOf(await take(resolveAcquire(wanted, resolved, "manual"))),
    async tryAcquire(given = {}) {
      const wanted = resolveTry(given, resolved);
      return take(wanted).then(viewOf, (error: unknown) => skip(error, wanted));
    },
  };
}
