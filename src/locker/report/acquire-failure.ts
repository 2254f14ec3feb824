/** A lock that could not be had, as a value and not as an error. */
import {
  LockHeldError,
  NoQuorumError,
  QuarantinedError,
  type AcquireFailureData,
} from "../../errors/errors.js";
import type { AcquireFailureReason } from "../../protocol/tally.js";

/** The reason why `tryAcquire` gave no lease. `acquired` tells it from a lease. */
export interface AcquireFailure extends AcquireFailureData {
  readonly acquired: false;
  /**
   * - "held": another owner has the lock.
   * - "contended": several tried at once, and perhaps nobody has it.
   * - "no-quorum": too few backends answered.
   * - "quarantined": too few backends may vote yet.
   */
  readonly reason: AcquireFailureReason;
  /** The error that `acquire` would have thrown. */
  readonly error: LockHeldError | NoQuorumError | QuarantinedError;
}

/** Resolves to the refusal if `acquiring` rejects with one. Other errors stay errors. */
export async function orAcquireFailure<T>(acquiring: Promise<T>): Promise<T | AcquireFailure> {
  try {
    return await acquiring;
  } catch (error) {
    const refused = refusalOf(error);
    if (refused === undefined) throw error;
    return refused;
  }
}

export function refusalOf(error: unknown): AcquireFailure | undefined {
  if (error instanceof LockHeldError) return refusal(error.contended ? "contended" : "held", error);
  if (error instanceof NoQuorumError) return refusal("no-quorum", error);
  return error instanceof QuarantinedError ? refusal("quarantined", error) : undefined;
}

function refusal(reason: AcquireFailureReason, error: AcquireFailure["error"]): AcquireFailure {
  const { key, votes, attempts, waitedMs, retryAfterMs } = error;
  return { acquired: false, reason, error, key, votes, attempts, waitedMs, retryAfterMs };
}
