/**
 * Finds the locks that a membership change may free. Suppose a lock is detached on A, and the members become
 * A, B and C. No holder puts it on B and C, which then form a quorum and grant the key again. An ordinary
 * lock is safe, because each step of a change waits for one quarantine, by when the lock has expired or been
 * renewed on the new members.
 */
import { InvalidOptionError } from "../errors/errors.js";
import { formatValue } from "../errors/format.js";
import type { LockerCore } from "../locker/core.js";
import { QuestionQueue } from "../locker/query/question-queue.js";
import { listKeys } from "./list.js";

/**
 * A lock that would outlast a step of a membership change. The servers don't know whether it still has a
 * holder.
 */
export interface LongLock {
  readonly key: string;
  /** The label of the locker that acquired it. */
  readonly label: string | undefined;
  /** The time until it expires, in milliseconds. */
  readonly remainingMs: number;
}

/** The detached and long locks that are held now. */
export interface LongLocks {
  /** The last to expire comes first. */
  readonly locks: readonly LongLock[];
  /**
   * False if there may be more, because too many backends are down, have lost data or can't list their keys.
   */
  readonly complete: boolean;
}

/** @internal */
export async function findLongLocks(core: LockerCore): Promise<LongLocks> {
  const listing = listKeys(core, new QuestionQueue(core), { prefix: "", limit: Infinity, signal: undefined });
  const locks: LongLock[] = [];
  for await (const { key, label, remainingMs = 0 } of listing) {
    if (remainingMs > core.resolved.deployment.quarantineMs) locks.push({ key, label, remainingMs });
  }
  return {
    locks: locks.sort((a, b) => b.remainingMs - a.remainingMs),
    complete: listing.coverage.complete,
  };
}

/** Throws `INVALID_OPTION` if there are any. @internal */
export function rejectLongLocks({ locks: [first, ...others] }: LongLocks): void {
  if (first === undefined) return;
  const keys = `${formatValue(first.key)}${others.length === 0 ? "" : ` and ${others.length} more`}`;
  const message =
    `this change may free detached or long locks (${keys}), so nothing was changed. Wait until they are released or ` +
    "expire, or accept that with mayFreeLongLocks: true";
  throw new InvalidOptionError(
    "mayFreeLongLocks",
    "true while detached or long locks are held",
    false,
    message,
  );
}
