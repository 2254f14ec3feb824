/** How guards and `loseLease` reach the locks behind a lease, whatever its kind and however it is wrapped. */
import type { WriteRejection } from "../errors/details.js";

/** The lease on one lock. A lease on an array of keys has several of these, and so does a write lock's. */
export interface LeasePart {
  readonly reporter: { onWriteRejected(rejection: WriteRejection): void };
  /** Loses the lease at once, and resolves when its lock is free. */
  revoke(): Promise<void>;
}

/**
 * The property of every lease that lists its parts. The symbol is registered, because the guard and the
 * locker may come from different copies of this package.
 */
export const LEASE_PARTS: unique symbol = Symbol.for("quorum-lock.lease-parts");

/** Undefined for anything but one of our leases, such as a plain `{ key, token }`. */
export function partsOf(lease: unknown): readonly LeasePart[] | undefined {
  return (lease as { readonly [LEASE_PARTS]?: readonly LeasePart[] } | undefined)?.[LEASE_PARTS];
}
