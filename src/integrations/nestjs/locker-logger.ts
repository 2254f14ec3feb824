/** Adapts the logger of NestJS to the interface that a locker logs to. */
import type { LoggerService } from "@nestjs/common";
import type { Logger } from "../../core/options/locker.js";

/**
 * Drops the level "debug". It has several lines for every lock, and NestJS prints all
 * levels by default, so it would flood the log of a busy application.
 */
export function lockerLogger(nest: LoggerService): Logger {
  return {
    isLevelEnabled: (level) => level !== "debug",
    debug: () => undefined,
    info: (fields, text) => void nest.log(format(fields, text)),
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
