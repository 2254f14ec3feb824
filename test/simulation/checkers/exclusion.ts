/**
 * At most one lease per key is valid at any instant of true time. If two leases overlap, one of them starts
 * or is extended while the other is valid. Checking those moments is therefore enough, and nothing is
 * sampled.
 */
import { isHeldAt, leaseText, type History, type Violation } from "../history.js";

export function checkExclusion(history: Pick<History, "leases" | "forced">): readonly Violation[] {
  const violations: Violation[] = [];
  for (const lease of history.leases) {
    for (const { setAtMs } of lease.ends) {
      if (!isHeldAt(history, lease, setAtMs)) continue;
      for (const other of history.leases) {
        if (other === lease || other.key !== lease.key || other.wonAtMs > setAtMs) continue;
        if (!isHeldAt(history, other, setAtMs)) continue;
        const what = `${lease.key} at ${setAtMs.toFixed(3)} ms: ${leaseText(lease)}, while ${leaseText(other)} was valid`;
        violations.push({ checker: "exclusion", promise: "exclusion", what });
      }
    }
  }
  return violations;
}
