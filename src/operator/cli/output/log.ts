/** The log of `--log-level`: pino's JSON lines, on stderr. */
import { readLogLevel, type RawConfig } from "../../../config/entry.js";
import { output, writeStderr } from "./terminal.js";

/**
 * Starts the log, if one of the sources has a level and none is running yet. Most commands run without a log,
 * and shouldn't pay for loading pino. Rejects with an `InvalidConfigError`.
 */
export async function startLog(sources: readonly RawConfig[]): Promise<void> {
  const entry = sources.map(({ settings }) => settings.get("logLevel")).find(Boolean);
  if (entry === undefined || output.log !== undefined) return;

  const level = readLogLevel(entry);
  const { pino } = await import("pino");
  // With this destination, the last lines are out before the process exits.
  output.log = pino({ level }, { write: writeStderr });
}
