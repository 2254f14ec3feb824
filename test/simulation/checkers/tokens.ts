/**
 * Checks two properties of fencing tokens:
 *
 * - Uniqueness: no token is issued twice for a key, and an attempt that starts after another lease was won
 *   gets a larger token.
 * - Order: a lease that is won later has a larger token.
 *
 * Uniqueness needs no clock as long as no data is lost. After a data loss, both need wall clocks that agree.
 */
import {
  isHeldAt,
  leaseText,
  type History,
  type LeaseRecord,
  type Promised,
  type Violation,
} from "../history.js";

export function checkTokens(history: History): readonly Violation[] {
  const { noDataLoss, wallClocksAgree, expiryByClock } = history.assumptions;
  const violations: Violation[] = [];
  const byTime = [...history.leases].sort((a, b) => a.wonAtMs - b.wonAtMs || a.id - b.id);
  byTime.forEach((lease, i) => {
    for (const before of byTime.slice(0, i)) {
      if (before.key !== lease.key) continue;
      // Once counters have been lost, only wall clocks keep tokens ordered.
      const unclocked: Promised = noDataLoss ? "uniqueness" : "order";
      if (before.token === lease.token) {
        violations.push(violation(unclocked, "the same token twice", [before, lease]));
      } else if (lease.token > before.token) continue;
      else if (lease.attemptAtMs >= before.wonAtMs) {
        violations.push(
          violation(unclocked, "a lower token, though its attempt began later", [before, lease]),
        );
      } else if (
        expiryByClock &&
        (noDataLoss || wallClocksAgree) &&
        isHeldAt(history, lease, lease.wonAtMs)
      ) {
        violations.push(violation("order", "a lower token, though it was won later", [before, lease]));
      }
    }
  });
  return violations;
}

function violation(
  promise: Promised,
  what: string,
  [before, lease]: readonly [LeaseRecord, LeaseRecord],
): Violation {
  return {
    checker: "tokens",
    promise,
    what: `${lease.key}: ${what}: ${leaseText(before)}, then ${leaseText(lease)}`,
  };
}
