/**
 * Checks multi-key and reentrant calls. Two jobs share a key only if one is nested in the other, and a job
 * starts with all of its keys. Without faults, calls never deadlock, so every call gets its keys.
 */
import { isHeldAt, type CallRecord, type History, type Violation } from "../history.js";

export function checkCalls(history: History): readonly Violation[] {
  const violations: Violation[] = [];
  for (const call of history.calls) {
    const { beganAtMs, lost, refusal } = call;
    if (refusal !== undefined) {
      const what = `${call.client} got no lock, though nothing went wrong: ${refusal}`;
      violations.push({ checker: "calls", promise: "progress", what });
    }
    if (lost.length > 0) {
      const what = `${text(call)} began without ${lost.join(" and ")}`;
      violations.push({ checker: "calls", promise: "exclusion", what });
    }
    for (const other of history.calls) {
      if (other === call || other.beganAtMs > beganAtMs || other.endedAtMs <= beganAtMs) continue;
      if (isInside(call, other) || isInside(other, call)) continue;
      const shared = call.leases.find(
        (lease) =>
          isHeldAt(history, lease, beganAtMs) &&
          other.leases.some((each) => each.key === lease.key && isHeldAt(history, each, beganAtMs)),
      );
      if (shared === undefined) continue;
      const what = `${text(call)} began with ${shared.key}, while ${text(other)} used it`;
      violations.push({ checker: "calls", promise: "exclusion", what });
    }
  }
  return violations;
}

function isInside(call: CallRecord, outer: CallRecord): boolean {
  for (let each = call.outer; each !== undefined; each = each.outer) if (each === outer) return true;
  return false;
}

function text({ id, client, beganAtMs }: CallRecord): string {
  return `job ${id} of ${client}, from ${beganAtMs.toFixed(3)} ms,`;
}
