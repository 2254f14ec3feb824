/** Takes a lock away from its holder, in a test. */
import { InvalidOptionError } from "../core/errors/errors.js";
import { partsOf } from "../core/runtime/lease-parts.js";

/**
 * Makes a lease lose its lock, as if an operator had force-released it. It takes any kind of lease, and
 * leaves one alone that has been released.
 *
 * The lease is lost before this function returns, also under fake timers: its signal has aborted with
 * `LEASE_LOST`, `remainingMs` is 0, and guards refuse it. The promise resolves once the lock is free, so
 * await it before another holder takes over. It never rejects.
 *
 * @example
 * ```ts
 * import assert from "node:assert/strict";
 * import { isLockLost, type Lease, type Locker } from "quorum-lock";
 * import { loseLease } from "quorum-lock/testing";
 *
 * declare const locker: Locker, payOut: (lease: Lease) => Promise<void>;
 *
 * const outcome = locker.withLock("payout", async (lease) => {
 *   await loseLease(lease);
 *   await payOut(lease);
 * });
 * await assert.rejects(outcome, isLockLost);
 * ```
 *
 * @throws InvalidOptionError for anything but a lease of a locker, such as a copy of one.
 */
export function loseLease(lease: { readonly remainingMs: number }): Promise<void> {
  const parts = partsOf(lease);
  if (parts === undefined)
    throw new InvalidOptionError("loseLease(lease)", "a lease that a locker has granted, not a copy", lease);
  return Promise.all(parts.map((part) => part.revoke())).then(() => undefined);
}
