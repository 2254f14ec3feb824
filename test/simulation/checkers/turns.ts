/**
 * First come, first served when nothing goes wrong: later arrivals don't repeatedly pass a waiter that is
 * queued on all backends.
 */
import type { History, LeaseRecord, Violation, WaiterRecord } from "../history.js";

/**
 * How often a waiter may be passed: by a client that asks just as the key becomes free, after a split vote,
 * and by calls that queued inside their own locker before they asked.
 */
const MAX_PASSED = 6;

export function checkTurns(history: History): readonly Violation[] {
  if (!history.assumptions.calm) return [];
  const waiterOf = new Map(
    history.waiters.flatMap((waiter) => waiter.owners.map((owner) => [owner, waiter])),
  );
  const beganAtMs = (lease: LeaseRecord): number => waiterOf.get(lease.owner)?.askedAtMs ?? lease.attemptAtMs;
  const violations: Violation[] = [];
  for (const waiter of history.waiters) {
    const stoodAtMs = standsFrom(waiter, history.queueBounds.backends);
    if (stoodAtMs === undefined) continue;
    const passed = history.leases.filter(
      (lease) =>
        lease.key === waiter.key &&
        beganAtMs(lease) > stoodAtMs &&
        lease.wonAtMs < waiter.goneAtMs &&
        !waiter.owners.includes(lease.owner),
    );
    if (passed.length <= MAX_PASSED) continue;
    violations.push({
      checker: "turns",
      promise: "wait queue",
      what: `waiter ${waiter.name} of ${waiter.key} was queued on all backends from ${stoodAtMs.toFixed(3)} ms, and ${passed.length} later arrivals went first`,
    });
  }
  return violations;
}

/** When the waiter was first queued on all backends; undefined if it never was. */
function standsFrom({ stoodAtMs }: WaiterRecord, backends: number): number | undefined {
  return stoodAtMs.size < backends ? undefined : Math.max(...stoodAtMs.values());
}
