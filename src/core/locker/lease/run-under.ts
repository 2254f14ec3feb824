/** Runs a callback while a lease is held. */
import { ClosedError, LeaseLostError } from "../../errors/errors.js";
import {
  CallbackScope,
  type CallbackLease,
  type ScopedCallback,
  type ScopeOptions,
} from "./callback-scope.js";

export interface RunUnderOptions extends ScopeOptions {
  /** Gives up a lease that is shared, or that has a minimum hold. Default: releases the lease. */
  readonly release?: ((end: { readonly hasStarted: boolean }) => Promise<unknown>) | undefined;
}

/**
 * Runs `callback` in a {@link CallbackScope}, and then releases the lease. Settles only after the callback
 * has: with its result, with its own error, with `TIMEOUT`, or with `LEASE_LOST` if the lease was lost or its
 * locker was closed in the meantime.
 */
export async function runUnder<T>(
  lease: CallbackLease,
  options: RunUnderOptions,
  callback: ScopedCallback<T>,
): Promise<T> {
  const { release = () => lease.release() } = options;
  let hasStarted = false;
  try {
    // An event listener may have stalled the process since the lock was won.
    lease.assertHeld();
    // A shared lease outlasts its locker only for the callbacks that were running.
    if (lease.context.closing.interrupted()) throw new ClosedError();
    // If the callback throws, its own error is more useful to the caller than a lost lease.
    const scope = new CallbackScope(lease, options);
    hasStarted = true;
    const result = await scope.run(callback);
    return resultUnless(scope.loss(), result);
  } finally {
    await release({ hasStarted });
  }
}

/** Throws `LEASE_LOST` if a callback's lease was lost before it returned, so it may have stopped halfway. */
function resultUnless<T>(loss: LeaseLostError | undefined, result: T): T {
  if (loss === undefined) return result;
  throw new LeaseLostError(loss, loss.reason, {
    blockedMs: loss.blockedMs,
    outage: loss.outage,
    callback: { result },
  });
}
