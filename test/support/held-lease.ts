import type { HeldLease } from "../../src/core/locker/lease/held-lease.js";
import { leasesBehind } from "../../src/core/locker/lease/lease-view.js";
import type { Lease } from "../../src/index.js";

/** The locker's own lease behind the one that it has handed out. */
export function heldBehind(lease: Lease): HeldLease {
  return leasesBehind(lease)[0] as HeldLease;
}
