/**
 * Tells the operator which backends are down, and whether the others still form a quorum. It sends no
 * requests.
 */
import type { Locker } from "../../core/api/locker.js";
import { BackendError, NoQuorumError, QuarantinedError } from "../../core/errors/errors.js";
import { isDown, outageOf } from "../diagnosis/outage.js";
import { CommandLineError, EXIT } from "./exit-codes.js";
import { explain } from "./explain.js";
import { printError } from "./output/terminal.js";

/** For a command that has done its work despite the outage, if there is one. */
export function warnOfOutage(locker: Locker): void {
  const outage = outageOf(locker);
  if (outage !== undefined) printError(outage.text);
}

/**
 * Returns the error that a failed command should exit with. Without a quorum, the fault of whichever backend
 * failed first would read like the harmless loss of one server.
 */
export function explainedByOutage(locker: Locker, error: unknown): unknown {
  const outage = outageOf(locker);
  if (outage === undefined || !mentionsOutage(locker, error)) return error;
  // These already explain the outage.
  if (error instanceof NoQuorumError || error instanceof QuarantinedError) return error;

  const isCovered = error instanceof BackendError && isDown(locker, error.backend);
  const details = isCovered ? [] : [explain(error).line];
  return new CommandLineError(EXIT.unavailable, outage.text, { cause: error, details });
}

/** True if the command has failed for lack of a quorum, in which case its error replaces the warning. */
export function mentionsOutage(locker: Locker, error: unknown): boolean {
  return outageOf(locker)?.hasQuorum === false && explain(error).exitCode === EXIT.unavailable.code;
}
