/** The log of `--log-level`: pino's JSON lines, on stderr. */
import type { Logger } from "../../../core/options/locker.js";
import { writeStderr } from "./terminal.js";

export type LogLevel = "debug" | "info" | "warn" | "error";

/** Most commands run without a log, and shouldn't pay for loading pino. */
export async function stderrLogger(level: LogLevel): Promise<Logger> {
  const { pino } = await import("pino");
  // This destination is synchronous, so the last lines are out before the process exits, and they stay in
  // order with the command's own messages.
  const logger: Logger = pino({ level }, { write: writeStderr });
  return logger;
}
