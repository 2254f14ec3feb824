/** A failed acquire as a value instead of an error. */
import {
  LockHeldError,
  NoQuorumError,
  QuarantinedError,
  type AcquireFailureData,
} from "../../errors/errors.js";
import type { AcquireFailureReason } from "../../protocol/tally.js";

/** Why an acquire didn't get the lock. */
export interface AcquireFailure extends AcquireFailureData {
  /**
   * - "held": another owner holds the lock.
   * - "contended": several clients tried at once, and perhaps none of them got it.
   * - "no-quorum": too few backends responded.
   * - "quarantined": too many backends have restarted, and can't vote yet.
   */
  readonly reason: AcquireFailureReason;
  /** The error that `acquire` would have thrown. */
  readonly error: LockHeldError | NoQuorumError | QuarantinedError;
}

/** True for `LOCK_HELD`, `NO_QUORUM` and `QUARANTINED`, which a later attempt may get past. */
export function mayPass(error: unknown): boolean {
  return acquireFailureOf(error) !== undefined;
}

export function acquireFailureOf(error: unknown): AcquireFailure | undefined {
  if (error instanceof LockHeldError) return failureWith(error.splitVote ? "contended" : "held", error);
  if (error instanceof NoQuorumError) return failureWith("no-quorum", error);
  return error instanceof QuarantinedError ? failureWith("quarantined", error) : undefined;
}

function failureWith(reason: AcquireFailureReason, error: AcquireFailure["error"]): AcquireFailure {
  const { key, votes, attempts, waitedMs, retryAfterMs } = error;
  return { reason, error, key, votes, attempts, waitedMs, retryAfterMs };
}
