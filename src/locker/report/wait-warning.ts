/** Explains a long wait through a process warning, for applications that have no logger. */
import type { AcquireFailureReason } from "../../protocol/tally.js";

/** `build` is only called if the warning is emitted. */
export type WaitWarning = (reason: AcquireFailureReason, build: () => string) => void;

/**
 * Warns only once, since the errors of later calls give the same information. A service may wait for a busy lock
 * all day, so that case is only reported on a terminal.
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
