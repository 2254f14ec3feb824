/**
 * Derives the state of a job from its record, like the status of a Kubernetes CronJob. The `jobs` command and the
 * metrics both use this, so they agree.
 */
import {
  isFailure,
  isInProgress,
  isPaused,
  latestStarted,
  positionMs,
  withAbandonedRuns,
  type JobRecord,
  type RunEntry,
} from "./job-record.js";

/**
 * - "failed": the last run (not counting one in progress) failed, timed out or was left unfinished.
 * - "hung": the last run has timed out, and still holds the lock.
 * - "skipped": a scheduled run has been skipped since the last run ended.
 * - "overdue": a scheduled time has passed, and no host has started or skipped the run.
 * - "blocked": a run is recorded in the future, so no earlier one can start.
 * - "corrupt": a server has an unreadable copy of the record.
 */
export type JobProblem = "failed" | "hung" | "skipped" | "overdue" | "blocked" | "corrupt";

export interface JobStatus {
  /** With the outcome filled in for runs whose host is gone. */
  readonly record: JobRecord;
  readonly lastStarted: RunEntry | undefined;
  /** The latest skip, unless a later run has finished. */
  readonly skipped: RunEntry | undefined;
  readonly problems: readonly JobProblem[];
}

/** How late a run must be to count as overdue. It allows for a quarantine of the default length and a slow host. */
export const OVERDUE_MS = 120_000;

export function jobStatus(
  stored: JobRecord,
  { isLocked, nowMs }: { readonly isLocked: boolean; readonly nowMs: number },
): JobStatus {
  const holder = isLocked ? latestStarted(stored.runs) : undefined;
  const record = withAbandonedRuns(stored, (run) => run !== holder);

  const { runs, lastSuccess, lastFailure } = record;
  const candidates = [...runs, lastSuccess, lastFailure].filter((run) => run !== undefined);
  const lastFinished = latestStarted(candidates.filter((run) => !isInProgress(run)));
  const finishedMs = lastFinished === undefined ? -Infinity : positionMs(lastFinished);
  const skipped = runs.find((run) => run.outcome === "skipped" && positionMs(run) > finishedMs);

  const problems: JobProblem[] = [];
  if (lastFinished !== undefined && isFailure(lastFinished)) problems.push("failed");
  if (holder !== undefined && isHung(holder)) problems.push("hung");
  if (skipped !== undefined) problems.push("skipped");
  if (nowMs - nextRunMs(record) > OVERDUE_MS) problems.push("overdue");
  if ((record.claim?.scheduledMs ?? 0) - nowMs > OVERDUE_MS) problems.push("blocked");

  return { record, lastStarted: latestStarted(runs), skipped, problems };
}

/** When the job is expected to start next. Infinity if it is paused, or if that is not known. */
export function nextRunMs(record: JobRecord): number {
  return record.schedule === undefined || isPaused(record) ? Infinity : record.schedule.nextMs;
}

/** True if the state of the job depends on whether its lock is held. */
export function mayHoldLock({ runs }: JobRecord): boolean {
  const run = latestStarted(runs);
  return run !== undefined && (isInProgress(run) || isHung(run));
}

function isHung({ outcome, endedMs }: RunEntry): boolean {
  return outcome === "timed-out" && endedMs === undefined;
}
