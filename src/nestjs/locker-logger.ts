/** Adapts the logger of NestJS to the interface that a locker logs to. */
import type { LoggerService } from "@nestjs/common";
import type { Logger } from "../options/locker.js";

/**
 * Passes on warnings and errors only. The lower levels have several lines for every lock, and NestJS prints all
 * levels by default, so they would flood the log of a busy application.
 */
export function lockerLogger(nest: LoggerService): Logger {
  return {
    isLevelEnabled: (level) => level === "warn" || level === "error",
    debug: () => undefined,
    info: () => undefined,
    warn: (fields, text) => void nest.warn(format(fields, text)),
    error: (fields, text) => {
      const stack = "stack" in fields ? [fields.stack] : [];
      nest.error(format(fields, text), ...stack);
    },
  };
}

/** NestJS has no structured fields, and a text such as "lease lost" does not name its lock. */
function format(fields: object, text: string): string {
  const details = JSON.stringify({ ...fields, event: undefined, stack: undefined });
  return details === "{}" ? text : `${text} ${details}`;
}
