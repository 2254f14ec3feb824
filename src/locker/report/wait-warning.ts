/** Tells somebody who has no log that a call waits, and for what. */
import type { AcquireFailureReason } from "../../protocol/tally.js";

/** `build` makes the text, when it is needed. */
export type WaitWarning = (reason: AcquireFailureReason, build: () => string) => void;

/**
 * Warns once, since the errors of later calls say the same. A service may wait for a busy lock all day, so
 * that is told only to a terminal.
 */
export function createWaitWarning(): WaitWarning {
  let hasWarned = false;
  return (reason, build) => {
    const isOrdinary = reason === "held" || reason === "contended";
    if (hasWarned || (isOrdinary && !process.stderr.isTTY)) return;
    hasWarned = true;
    process.emitWarning(build(), { code: "QUORUM_LOCK_WAITS" });
  };
}
