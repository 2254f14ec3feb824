/** Recognizes a lost lock, in whichever form its error has reached the caller. */
import { LeaseLostError, OutcomeUnknownError, StaleTokenError } from "./errors.js";

/**
 * The errors that callbacks have thrown after their lease was lost. All copies of this package share the set,
 * since one may take the lock and another ask about the error.
 */
const THROWN_AFTER_LOSS = Symbol.for("quorum-lock.thrown-after-loss");
const shared = globalThis as { [THROWN_AFTER_LOSS]?: WeakSet<object> };

/**
 * True if `error`, or an error that it wraps, says that the lock was lost. That covers `LEASE_LOST`,
 * `STALE_TOKEN`, and any object that a callback has thrown after its lease was lost, such as the abort error
 * of an HTTP client. It follows `cause`, and the `errors` of an `AggregateError`. A lock that `close()` has
 * told its holder to give up counts as lost.
 *
 * It is false for other rollbacks and aborts, for a lease that you released or that is merely too short, and
 * whenever an `OUTCOME_UNKNOWN` is among the errors, because that needs a check of its own.
 *
 * **It doesn't say that a retry is safe.** Whatever the callback did before the loss still stands.
 *
 * @example
 * ```ts
 * import { isLockLost, type Lease, type Locker } from "quorum-lock";
 *
 * declare const locker: Locker, payOut: (lease: Lease) => Promise<void>;
 *
 * try {
 *   await locker.withLock("payout", payOut);
 * } catch (error) {
 *   if (!isLockLost(error)) throw error;
 *   console.warn("the payout lost its lock, and may be incomplete");
 * }
 * ```
 */
export function isLockLost(error: unknown): boolean {
  return errorsIn(error).some(reportsLoss) && !includesUnknownOutcome(error);
}

/**
 * Makes {@link isLockLost} true for an error, without changing it. Many client libraries drop the reason of
 * the signal that has aborted them, so their errors don't show the loss. @internal
 */
export function markAsThrownAfterLoss(error: unknown): void {
  if (typeof error === "object" && error !== null) (shared[THROWN_AFTER_LOSS] ??= new WeakSet()).add(error);
}

/** True if `error`, or an error that it wraps, is an `OUTCOME_UNKNOWN`. @internal */
export function includesUnknownOutcome(error: unknown): boolean {
  return errorsIn(error).some((each) => each instanceof OutcomeUnknownError);
}

function reportsLoss(error: unknown): boolean {
  if (shared[THROWN_AFTER_LOSS]?.has(error as object) === true) return true;
  if (error instanceof LeaseLostError) return error.reason !== "released" && error.reason !== "too-short";
  return error instanceof StaleTokenError;
}

/** Unlike the chain that a message shows, this has no limit, which could hide an unknown outcome. */
function errorsIn(error: unknown): readonly unknown[] {
  const found = new Set([error]);
  // The loop also visits the errors that it adds, and each only once.
  for (const each of found) for (const inner of wrappedBy(each)) found.add(inner);
  return [...found];
}

function wrappedBy(error: unknown): readonly unknown[] {
  try {
    const { cause, errors } = Object(error) as Partial<AggregateError>;
    return [cause, ...(Array.isArray(errors) ? errors : [])];
  } catch {
    // A getter threw. That must not replace the error that our caller is handling.
    return [];
  }
}
