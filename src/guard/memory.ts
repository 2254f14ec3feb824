/** Checks fencing tokens for a resource in this process's memory. */
import { StaleTokenError } from "../core/errors/errors.js";
import { checkLeases, type LeaseLike, type MultiLeaseLike } from "./shared/lease.js";
import { refuseEnded, reportingRejectionSync } from "./shared/rejection.js";

export type { CheckedLease, LeaseLike, MultiLeaseLike } from "./shared/lease.js";

/** Protects one resource in this process; see {@link memoryGuard}. */
export interface MemoryGuard {
  /**
   * Throws if a newer holder has passed this guard, or if the lease has ended. Equal tokens pass, because one
   * holder may write many times. A lease on an array of keys guards all of them.
   *
   * **Write in the same iteration of the event loop:** during an `await`, a newer holder could write. **Also
   * call it before any read that the write depends on,** or an older holder could still write after that
   * read.
   *
   * @throws StaleTokenError, RolledBackError, InvalidKeyError, InvalidOptionError
   */
  check(lease: LeaseLike | MultiLeaseLike): void;
}

/**
 * Creates a guard for a resource in this process. **The guard itself stores the highest tokens seen, so keep
 * it for as long as the resource exists,** and let all writers share it. It gives no protection across a
 * restart.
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

  function check(lease: LeaseLike | MultiLeaseLike): void {
    const leases = checkLeases(lease);
    for (const { key, token } of leases) {
      const highest = marks.get(key);
      if (highest !== undefined && token < highest) throw new StaleTokenError(key, { token, highest });
    }
    refuseEnded(lease, leases[0].key);
    for (const { key, token } of leases) marks.set(key, token);
  }

  return { check: (lease) => reportingRejectionSync(lease, () => check(lease)) };
}
