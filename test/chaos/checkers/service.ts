/** When only the membership changes, every attempt must get its lock. */
import type { History, Violation } from "../history.js";

export function checkWaits({ judged, refusals }: History): readonly Violation[] {
  if (judged.grants !== true) return [];
  return [...refusals].map(([code, count]) => ({
    checker: "waits",
    what: `${count} attempts ended without a lock: ${code}`,
  }));
}
