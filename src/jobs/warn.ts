/** Warnings about scheduled jobs. No caller waits for such a job, so these must reach an operator some other way. */
import { describeError, describeStack, show } from "../errors.js";
import type { LockerCore } from "../locker/membership/core.js";

/** Emits a `warning`, or a warning of the process if there is neither a listener nor a logger. */
export function warnAboutJob({ reporter }: LockerCore, name: string, what: string, error?: unknown): void {
  const text = `job ${show(name)} ${what}${error === undefined ? "" : `: ${describeError(error)}`}`;
  if (reporter.hears("warning")) reporter.emit("warning", () => ({ text, error }));
  else process.emitWarning(text, { code: "QUORUM_LOCK_JOB", detail: describeStack(error) });
}

/** Such as "2027-01-20T03:00:00Z". */
export function formatTime(ms: number): string {
  return new Date(ms).toISOString().replace(".000", "");
}

export function missedText(missed: number, scheduledMs: number): string {
  return `missed ${missed} scheduled time${missed > 1 ? "s" : ""} before ${formatTime(scheduledMs)}`;
}
