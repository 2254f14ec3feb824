/**
 * The two rules that every guard follows: it refuses a lease that has ended, and it reports its rejections to
 * the lease's locker.
 */
import type { WriteRejection } from "../../core/errors/details.js";
import { QuorumLockError, RolledBackError, StaleTokenError } from "../../core/errors/errors.js";
import { partsOf } from "../../core/runtime/lease-parts.js";
import { endOf } from "./lease.js";

/**
 * Throws `ROLLED_BACK` if the lease has ended. The mark alone wouldn't always stop it. Suppose A freezes, and
 * B gets the lock and reads a balance without the guard. If A's deposit were still accepted, B would
 * overwrite it. The same happens if Redis has evicted B's mark.
 */
export function refuseEnded(lease: object, key: string): void {
  const end = endOf(lease);
  if (end !== undefined) throw new RolledBackError(key, end, end.cause);
}

/**
 * Like {@link refuseEnded}, for a guard that hasn't seen the mark yet. `compare` throws `STALE_TOKEN` if a
 * newer holder has passed, so that a stale holder gets the same error from every guard.
 */
export async function refuseEndedOrStale(
  lease: object,
  key: string,
  compare: () => Promise<unknown>,
): Promise<void> {
  if (endOf(lease) === undefined) return;
  await compare().catch((error: unknown) => {
    // Whatever else has gone wrong, the end of the lease is reason enough.
    if (error instanceof StaleTokenError) throw error;
  });
  refuseEnded(lease, key);
}

/** The `ROLLED_BACK` of a guard that has refused a transaction's snapshot. It counts as a rejection. */
export class OldSnapshotError extends RolledBackError {}

/** Runs a guard's call, and reports its rejection. */
export async function reportingRejection<T>(lease: object, call: () => Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (error) {
    throw reported(lease, error);
  }
}

/** The same for a synchronous call. */
export function reportingRejectionSync<T>(lease: object, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw reported(lease, error);
  }
}

/** An error passes through two guards if a transaction's callback uses another one. */
const alreadyReported = new WeakSet<object>();

/** Returns `error`. If it is a rejection, and the lease is one of ours, its locker learns of it. */
export function reported<Thrown>(lease: unknown, error: Thrown): Thrown {
  const parts = partsOf(lease);
  const rejection = parts && rejectionIn(error, lease as object);
  if (parts === undefined || rejection === undefined || alreadyReported.has(error as object)) return error;

  alreadyReported.add(error as object);
  for (const { reporter } of parts) reporter.onWriteRejected(rejection);
  return error;
}

function rejectionIn(error: unknown, lease: object): WriteRejection | undefined {
  if (!(error instanceof QuorumLockError)) return undefined;
  switch (error.code) {
    case "STALE_TOKEN":
      return { key: error.key, code: error.code, highest: error.highest };
    case "GUARD_BLOCKED":
    case "MARK_CORRUPT":
    case "DOCUMENT_MISSING":
      return { key: error.key, code: error.code };
    case "ROLLED_BACK":
      // A rollback for a shutdown or a broken connection is no rejection, and must not raise an alert.
      if (endOf(lease) === undefined && !(error instanceof OldSnapshotError)) return undefined;
      return { key: error.key, code: error.code };
    default:
      return undefined;
  }
}
