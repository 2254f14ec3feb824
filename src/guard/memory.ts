/** Checks fencing tokens for a resource in this process's memory. */
import { StaleTokenError } from "../core/errors/errors.js";
import { checkLease, checkLeases, type LeaseLike, type MarkStore, type MultiLeaseLike } from "./lease.js";

export type { CheckedLease, LeaseLike, MarkStore, MultiLeaseLike } from "./lease.js";

/** Protects one resource in this process; see {@link memoryGuard}. */
export interface MemoryGuard {
  /**
   * Throws if a newer holder has passed this guard. Equal tokens pass, because one holder may write many
   * times. A lease on an array of keys guards all of them.
   *
   * **Write in the same turn of the event loop:** during an `await`, a newer holder could write. **Also call
   * it before any read that the write depends on,** or an older holder could still write after that read.
   *
   * @throws StaleTokenError, InvalidKeyError, InvalidOptionError
   */
  check(lease: LeaseLike | MultiLeaseLike): void;
  /** The same marks, for `httpGuard`. */
  readonly marks: MemoryMarks;
}

/** The marks of a {@link MemoryGuard}. */
export interface MemoryMarks extends MarkStore {
  advance(lease: LeaseLike): number;
  /** The highest token that has passed for the key, or undefined if none has. */
  highest(key: string): number | undefined;
}

/**
 * Creates a guard for a resource in this process. **The guard itself stores the marks, so keep it for as long
 * as the resource exists,** and let all writers share it. It gives no protection across a restart.
 *
 * @example
 * ```ts
 * import { memoryGuard, type LeaseLike } from "quorum-lock/guard/memory";
 *
 * const guard = memoryGuard();
 * const balances = new Map<string, number>();
 *
 * export function setBalance(lease: LeaseLike, balance: number): void {
 *   guard.check(lease);
 *   balances.set(lease.key, balance);
 * }
 * ```
 */
export function memoryGuard(): MemoryGuard {
  const marks = new Map<string, number>();

  function advance(lease: LeaseLike): number {
    const { key, token } = checkLease(lease);
    const highest = marks.get(key);
    if (highest !== undefined && token < highest) throw new StaleTokenError(key, { token, highest });
    marks.set(key, token);
    return token;
  }

  return {
    check: (lease) => checkLeases(lease).forEach(advance),
    marks: { advance, highest: (key) => marks.get(key) },
  };
}
