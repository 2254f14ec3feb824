/** Reports the events of jobs to their listeners, and to the locker's log. */
import { describeError, formatValue } from "../../core/errors/errors.js";
import { logEvent, quietly, type LogLines } from "../../core/locker/report/event-log.js";
import type { Logger } from "../../core/options/locker.js";
import type { AttemptEvent, JobEvents, LoggedEvents } from "./job-events.js";

/** A text follows the name of the job. */
const LINES: LogLines<LoggedEvents> = {
  jobStarted: ["info", startText],
  jobSucceeded: ["info", (run) => `succeeded in ${runText(run)}`],
  jobHandedOver: ["info", (run) => `handed over ${runText(run)}, because this host is shutting down`],
  jobFailed: [
    "error",
    ({ error, willRetry }) =>
      `failed: ${describeError(error)} (${willRetry ? "a retry is pending" : "no retry is left"})`,
  ],
  jobSkipped: ["info", ({ reason }) => `skipped: ${reason}`],
};

export class JobReporter {
  readonly #logger: Logger | undefined;
  readonly #listeners = new Map<keyof LoggedEvents, Set<(event: never) => void>>();

  constructor(logger: Logger | undefined) {
    this.#logger = logger;
  }

  on<Name extends keyof JobEvents>(name: Name, listener: (event: JobEvents[Name]) => void): () => void {
    const listeners = this.#listeners.get(name) ?? new Set();
    this.#listeners.set(name, listeners.add(listener));
    return () => void listeners.delete(listener);
  }

  emit<Name extends keyof LoggedEvents>(name: Name, event: LoggedEvents[Name]): void {
    // A copy, because a listener may add another one.
    for (const listener of new Set(this.#listeners.get(name))) quietly(() => listener(event as never));

    const [level, text] = LINES[name];
    if (this.#logger === undefined || this.#logger.isLevelEnabled?.(level) === false) return;
    logEvent(
      this.#logger,
      level,
      { event: name, ...event },
      () => `job ${formatValue(event.job)} ${text(event)}`,
    );
  }
}

function startText(run: LoggedEvents["jobStarted"]): string {
  return `started ${runText(run)}${run.handedOverBy === undefined ? "" : `, which ${run.handedOverBy} handed over`}`;
}

function runText({ scheduledAt, attempt }: AttemptEvent): string {
  if (scheduledAt === undefined) return "a manual run";
  return `its run scheduled for ${scheduledAt.toISOString().replace(".000", "")}${attempt > 1 ? ` (attempt ${attempt})` : ""}`;
}
