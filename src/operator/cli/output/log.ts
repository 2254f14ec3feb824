/**
 * The log of `--log-level`: JSON lines on stderr, in pino's format, so that tools such as pino-pretty can
 * read them.
 */
import type { Logger } from "../../../core/options/locker.js";
import { writeStderr } from "./terminal.js";

const LEVELS = { debug: 20, info: 30, warn: 40, error: 50 } as const;

export type LogLevel = keyof typeof LEVELS;

/** Writes synchronously, so that the last lines are out before the process exits. */
export function stderrLogger(lowest: LogLevel): Logger {
  const isLevelEnabled = (level: LogLevel): boolean => LEVELS[level] >= LEVELS[lowest];
  const writer = (level: LogLevel) => (fields: object, msg: string) => {
    if (!isLevelEnabled(level)) return;
    const line = { level: LEVELS[level], time: Date.now(), pid: process.pid, ...fields, msg };
    writeStderr(`${JSON.stringify(line)}\n`);
  };

  return {
    debug: writer("debug"),
    info: writer("info"),
    warn: writer("warn"),
    error: writer("error"),
    isLevelEnabled,
  };
}
