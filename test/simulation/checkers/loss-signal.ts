/**
 * In a running process, the loss signal fires during the last 50 ms of validity. A lease never reports that
 * it is held after it has expired, however long the process was paused.
 */
import { leaseText, type History, type Violation } from "../history.js";

const MAX_EARLY_MS = 50;
const ROUNDING_MS = 1e-6;

export function checkLossSignal(history: History): readonly Violation[] {
  const found = (what: string): Violation => ({ checker: "loss signal", promise: "loss signal", what });
  return [
    ...history.losses
      .filter(({ remainingMs }) => remainingMs < -ROUNDING_MS || remainingMs > MAX_EARLY_MS + ROUNDING_MS)
      .map(({ lease, remainingMs }) =>
        found(`the signal of ${leaseText(lease)} came with ${remainingMs.toFixed(3)} ms of validity left`),
      ),
    ...history.silentLosses.map((lease) =>
      found(`no signal came, though the validity of ${leaseText(lease)} ended`),
    ),
    ...history.overstated.map(({ lease, atMs, remainingMs }) =>
      found(
        `${leaseText(lease)} said at ${atMs.toFixed(3)} ms that ${remainingMs.toFixed(3)} ms were left, though it had ended`,
      ),
    ),
  ];
}
