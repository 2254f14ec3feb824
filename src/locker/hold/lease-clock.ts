/** What the renewal worker needs before a callback blocks. */
import { after, elapsedMs, type Instant, type System } from "../../protocol/time.js";
import type { LeaseTable } from "./lease-table.js";

/** How often the worker checks the lease table. */
export const LEASE_POLL_INTERVAL_MS = 250;

/**
 * Gives the worker an estimate of the main thread's clock, on which the leases expire. Not every runtime has a
 * monotonic clock that threads share, so the offset is derived from the main thread's check-ins.
 *
 * The estimate is never ahead, or extensions would count from too late and leases would outlive their locks. At
 * first it lags by the worker's startup time.
 */
export function leaseClock(table: LeaseTable, own: System): System {
  let aheadMs = Number.NEGATIVE_INFINITY;
  const now = (): Instant => {
    // In the other order, a check-in between the two readings would put the estimate ahead forever.
    const { aliveAt } = table;
    const at = own.now();
    aheadMs = Math.max(aheadMs, elapsedMs(at, aliveAt));
    return after(at, aheadMs);
  };
  return { ...own, now, nowIncludingSuspend: now };
}
