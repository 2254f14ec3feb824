/**
 * When nothing goes wrong and a client is queued, the key is soon acquired. Waiters must not split the votes
 * indefinitely, even if only a bare quorum of backends is voting.
 */
import type { History, Violation } from "../history.js";

export function checkStandstill(history: History): readonly Violation[] {
  const { maxIdleMs, endedAtMs } = history.queueBounds;
  if (maxIdleMs === undefined) return [];
  const violations: Violation[] = [];
  for (const waiter of history.waiters) {
    const goneAtMs = Math.min(waiter.goneAtMs, endedAtMs);
    let idleFromMs = waiter.askedAtMs;
    for (const lease of history.leases.filter(({ key }) => key === waiter.key)) {
      if (lease.overAtMs <= idleFromMs) continue;
      judge(idleFromMs, Math.min(lease.wonAtMs, goneAtMs));
      idleFromMs = lease.overAtMs;
    }
    judge(idleFromMs, goneAtMs);

    function judge(fromMs: number, untilMs: number): void {
      if (maxIdleMs === undefined || untilMs - fromMs <= maxIdleMs) return;
      violations.push({
        checker: "standstill",
        promise: "wait queue",
        what: `nobody had ${waiter.key} from ${fromMs.toFixed(3)} ms on for ${(untilMs - fromMs).toFixed(0)} ms, though ${waiter.name} waited for it`,
      });
    }
  }
  return violations;
}
