/**
 * A queue in one process that knows everything. Whenever something changes, it starts the calls that fit,
 * oldest first.
 */
import type { Call, Workload } from "./workloads.js";

/** How long each call has waited, in milliseconds. A refused call has no entry. */
export type Waits = ReadonlyMap<Call, number>;

export function idealQueue(workload: Workload, calls: readonly Call[], overheadMs: number): Waits {
  const waits = new Map<Call, number>();
  const endsAtMs = new Map<Call, number>();
  const waiting = new Set<Call>();
  const coming = [...calls];

  while (coming.length > 0 || endsAtMs.size > 0) {
    const nowMs = Math.min(coming[0]?.atMs ?? Infinity, ...endsAtMs.values());
    if (coming[0]?.atMs === nowMs) waiting.add(coming.shift() as Call);
    for (const [call, endMs] of endsAtMs) if (endMs === nowMs) endsAtMs.delete(call);

    const promised = new Set<string>();
    for (const call of waiting) {
      if (nowMs - call.atMs > workload.waitMs) waiting.delete(call);
      else if (!call.keys.some((key) => promised.has(key)) && fits(workload, call, [...endsAtMs.keys()])) {
        waiting.delete(call);
        waits.set(call, nowMs - call.atMs);
        endsAtMs.set(call, nowMs + call.holdMs + overheadMs);
      } else if (call.isBig === true) for (const key of call.keys) promised.add(key);
    }
  }
  return waits;
}

/** True if the call may run beside those that are inside. */
export function fits({ room }: Workload, call: Call, inside: readonly Call[]): boolean {
  const rivals = inside.filter(({ keys }) => keys.some((key) => call.keys.includes(key)));
  return rivals.length < ([call, ...rivals].some(({ isBig }) => isBig) ? 1 : room);
}
