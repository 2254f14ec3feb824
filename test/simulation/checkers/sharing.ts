/**
 * There are never more holders than permits, and a writer is always alone. Without faults, no
 * client waits long while there is room.
 */
import { isValidAt, type History, type HoldRecord, type Violation } from "../history.js";

export function checkSharing(history: History): readonly Violation[] {
  return [...tooMany(history), ...idle(history)];
}

function roomFor({ sharing }: History): number {
  return sharing?.kind === "semaphore" ? sharing.permits : 1;
}

function tooMany(history: History): readonly Violation[] {
  const { holds, sharing } = history;
  const violations: Violation[] = [];
  for (const hold of holds) {
    for (const { setAtMs } of hold.ends) {
      const active = holds.filter((each) => isValidAt(each, setAtMs));
      const isRead = sharing?.kind === "read/write" && active.every(({ writes }) => !writes);
      if (!active.includes(hold) || isRead || active.length <= roomFor(history)) continue;
      const who = active.map(({ client, writes }) => `${client}${writes ? "" : " (reads)"}`).join(", ");
      const what = `${active.length} held at ${setAtMs.toFixed(3)} ms, where ${roomFor(history)} may: ${who}`;
      violations.push({ checker: "sharing", promise: "sharing", what });
    }
  }
  return violations;
}

/** Finds an interval throughout which a client waited although there was room for it. */
function idle(history: History): readonly Violation[] {
  const { holds, waits, maxRoomMs, queueBounds } = history;
  if (maxRoomMs === undefined) return [];
  const violations: Violation[] = [];
  for (const { client } of holds.filter(({ ends }) => ends.length === 0)) {
    const what = `a job of ${client} began without a lock`;
    violations.push({ checker: "sharing", promise: "sharing", what });
  }
  const isActive = ({ ends, overAtMs }: HoldRecord, atMs: number): boolean =>
    (ends[0]?.setAtMs ?? Infinity) <= atMs && atMs < overAtMs;
  for (const { client, fromMs, endedAtMs } of waits) {
    const untilMs = Math.min(endedAtMs, queueBounds.endedAtMs);
    const changes = holds
      .flatMap(({ ends, overAtMs }) => [ends[0]?.setAtMs ?? Infinity, overAtMs])
      .filter((atMs) => atMs > fromMs && atMs < untilMs)
      .sort((a, b) => a - b);
    let sinceMs: number | undefined;
    for (const atMs of [fromMs, ...changes, untilMs]) {
      if (sinceMs !== undefined && atMs - sinceMs > maxRoomMs) {
        const what = `${client} waited from ${sinceMs.toFixed(3)} to ${atMs.toFixed(3)} ms, while there was room`;
        violations.push({ checker: "sharing", promise: "sharing", what });
        break;
      }
      const hasRoom = holds.filter((hold) => isActive(hold, atMs)).length < roomFor(history);
      sinceMs = hasRoom ? (sinceMs ?? atMs) : undefined;
    }
  }
  return violations;
}
