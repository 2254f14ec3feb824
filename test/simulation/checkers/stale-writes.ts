/**
 * Once a newer holder has written through the guard, an older holder's write is rejected. Holders are ordered
 * by when they won, not by their tokens, so that a wrong token is a violation here too.
 */
import { leaseText, type History, type LeaseRecord, type Violation } from "../history.js";

export function checkStaleWrites(history: Pick<History, "writes">): readonly Violation[] {
  const violations: Violation[] = [];
  const writers = new Map<string, LeaseRecord[]>();
  for (const { lease, accepted, atMs } of history.writes) {
    if (!accepted) continue;
    const before = writers.get(lease.key) ?? [];
    const newer = before.find((writer) => writer !== lease && writer.attemptAtMs >= lease.wonAtMs);
    if (newer !== undefined) {
      violations.push({
        checker: "stale writes",
        promise: "stale writes",
        what: `${lease.key} at ${atMs.toFixed(3)} ms: a write of ${leaseText(lease)} was accepted after one of ${leaseText(newer)}`,
      });
    }
    if (!before.includes(lease)) writers.set(lease.key, [...before, lease]);
  }
  return violations;
}
