/**
 * Derives the state of a job from its record, like the status of a Kubernetes CronJob. The `jobs` command and
 * the metrics both use this, so they agree.
 */
import {
  givenMs,
  isFailure,
  isInProgress,
  knownRuns,
  latestStarted,
  positionMs,
  repeatedMs,
  runFor,
  withAbandonedRuns,
  type JobRecord,
  type RunEntry,
} from "./job-record.js";
import { pendingRetry } from "./retry.js";

/**
 * - "failed": the last attempt (not counting one in progress) failed, timed out or was interrupted, even if a
 *   retry is pending. Or it was handed over, and no host has taken it.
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
  /** The run whose result decides whether the job has failed. */
  readonly lastFinished: RunEntry | undefined;
  /** The latest skip, unless a later run has finished. */
  readonly skipped: RunEntry | undefined;
  /** The last attempt that failed, timed out or was interrupted, or that was handed over in vain. */
  readonly lastFailure: RunEntry | undefined;
  /** When the next attempt of a run is expected. Undefined once no host has turned up for it. */
  readonly retryMs: number | undefined;
  readonly problems: readonly JobProblem[];
}

/**
 * How late a run must be to count as overdue. It allows for a quarantine of the default length and a slow
 * host.
 */
export const OVERDUE_MS = 120_000;

export function jobStatus(
  stored: JobRecord,
  { isLocked, nowMs }: { readonly isLocked: boolean; readonly nowMs: number },
): JobStatus {
  const holder = isLocked ? latestStarted(stored.runs) : undefined;
  const record = withAbandonedRuns(stored, (run) => run !== holder);

  const { runs } = record;
  const finished = knownRuns(record).filter((run) => !isInProgress(run));
  const lastFinished = lastFinishedOf(finished);
  const lastOriginal = latestStarted(finished.filter((run) => repeatedMs(run) === undefined));
  const finishedMs = Math.max(coveredMs(lastFinished), coveredMs(lastOriginal));
  const skipped = runs.find(
    ({ outcome, scheduledMs = -Infinity }) => outcome === "skipped" && scheduledMs > finishedMs,
  );

  const retryMs = expectedRetryMs(record, nowMs);

  // A handover is neither a failure nor a success, so the result before it stands while it waits for a host.
  const handover = openHandover(record, nowMs);
  const lastResult = lastFinishedOf(finished.filter((run) => run !== handover));
  const isStranded = lastResult?.outcome === "handed-over";
  const lastFailure = isStranded ? lastResult : record.lastFailure;

  const problems: JobProblem[] = [];
  // A manual run that succeeds in the meantime doesn't make up for a run that is still waiting for its retry.
  const awaitsRetry = retryMs !== undefined && handover === undefined;
  if (awaitsRetry || isStranded || (lastResult !== undefined && isFailure(lastResult)))
    problems.push("failed");
  if (holder !== undefined && isHung(holder)) problems.push("hung");
  if (skipped !== undefined) problems.push("skipped");
  if (nowMs - nextRunMs(record) > OVERDUE_MS) problems.push("overdue");
  if ((record.claim?.scheduledMs ?? 0) - nowMs > OVERDUE_MS) problems.push("blocked");

  return { record, lastStarted: latestStarted(runs), lastFinished, lastFailure, skipped, retryMs, problems };
}

/** The attempt that has been handed over, for as long as another host can be expected to take it. */
export function openHandover(record: JobRecord, nowMs: number): RunEntry | undefined {
  const retry = pendingRetry(record);
  const run = retry && runFor(record, retry.scheduledMs);
  if (retry === undefined || run?.outcome !== "handed-over") return undefined;

  return nowMs - retry.retryMs > OVERDUE_MS ? undefined : run;
}

function expectedRetryMs(record: JobRecord, nowMs: number): number | undefined {
  const retryMs = pendingRetry(record)?.retryMs;
  return retryMs === undefined || nowMs - retryMs > OVERDUE_MS ? undefined : retryMs;
}

/** Successfully repeating Monday's run doesn't make up for Tuesday's failure. */
function lastFinishedOf(finished: readonly RunEntry[]): RunEntry | undefined {
  const latest = latestStarted(finished);
  const repeated = latest?.outcome === "succeeded" ? repeatedMs(latest) : undefined;
  if (repeated === undefined) return latest;
  return lastFinishedOf(finished.filter((run) => (givenMs(run) ?? run.startedMs) > repeated)) ?? latest;
}

/** A finished run makes up for the skips until this time. */
function coveredMs(run: RunEntry | undefined): number {
  return run === undefined ? -Infinity : (repeatedMs(run) ?? positionMs(run));
}

/** When the job is expected to start next. Infinity if that is not known. */
export function nextRunMs(record: JobRecord): number {
  return record.schedule?.nextMs ?? Infinity;
}

/** True if the state of the job depends on whether its lock is held. */
export function mayHoldLock({ runs }: JobRecord): boolean {
  const run = latestStarted(runs);
  return run !== undefined && (isInProgress(run) || isHung(run));
}

function isHung({ outcome, endedMs }: RunEntry): boolean {
  return outcome === "timed-out" && endedMs === undefined;
}
