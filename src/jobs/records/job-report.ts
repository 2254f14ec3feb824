/**
 * A job and its runs, as operators and metrics see them. Times are by the clock of the host that recorded
 * them.
 */
import {
  attemptsStarted,
  repeatedMs,
  type JobRecord,
  type Outcome,
  type RunEntry,
} from "../rules/job-record.js";
import { jobStatus, nextRunMs, type JobProblem } from "../rules/job-status.js";

export type { JobProblem };

/** One run of a job, described by its latest attempt. */
export interface RunReport {
  /** Undefined for a manual run. For a job with `everyMs`, approximately when the run started. */
  readonly scheduledAt: Date | undefined;
  /** The scheduled time of the run that a manual run repeats. */
  readonly repeatOf: Date | undefined;
  /**
   * - "running": it is running now.
   * - "succeeded": the job returned before its signal had aborted.
   * - "failed": the job threw.
   * - "timed-out": it exceeded `timeoutMs`.
   * - "interrupted": it may have stopped halfway. Its host stopped or lost the lock, its caller's signal
   *   aborted, or its command exited after it had been sent a signal.
   * - "handed-over": its host was shutting down, so it stopped early and left the rest to another host.
   * - "skipped": it was not started.
   */
  readonly outcome: Outcome;
  /** The attempt number, starting at 1. It is 0 for a run that was skipped without an attempt. */
  readonly attempt: number;
  /** Undefined for a run that was skipped. */
  readonly startedAt: Date | undefined;
  readonly endedAt: Date | undefined;
  /** The host that ran or skipped it. */
  readonly label: string;
  readonly token: number | undefined;
  /**
   * The host and the fencing token of the latest earlier attempt that was interrupted. Check it for
   * half-finished work.
   */
  readonly interrupted: { readonly label: string; readonly token: number } | undefined;
  /** The number of scheduled runs that were missed between the previous run and this one. */
  readonly missed: number;
  /** The error message, truncated and with credentials redacted, or the reason why the run was skipped. */
  readonly reason: string | undefined;
}

/** A job, as `quorum-lock jobs` shows it. */
export interface JobReport {
  readonly name: string;
  /**
   * The outcome of the most recently started run; "retrying" while a failed run waits for `retryAt`, and
   * "scheduled" before the first run.
   */
  readonly state: Outcome | "retrying" | "scheduled";
  /**
   * What needs attention. Empty for a healthy job.
   *
   * - "failed": the last attempt (not counting one in progress) failed, timed out or was interrupted, even if
   *   a retry is pending. Or it was handed over, and no host has taken it within two minutes.
   * - "hung": the last run has timed out, but is ignoring its abort signal and still holds the lock.
   * - "skipped": a scheduled run has been skipped since the last run ended.
   * - "overdue": `nextRunAt` is more than two minutes in the past.
   * - "blocked": a host with an incorrect clock has recorded a run in the future, so no earlier run can
   *   start.
   * - "corrupt": see `corruption`.
   */
  readonly problems: readonly JobProblem[];
  /** The cron expression. `cron` and `timeZone` are undefined for a job started by an external scheduler. */
  readonly cron: string | undefined;
  readonly timeZone: string | undefined;
  /** Undefined for a job started by an external scheduler. */
  readonly nextRunAt: Date | undefined;
  /**
   * When the next attempt of a run that failed or was handed over is due. Undefined if no host has started
   * the retry two minutes later.
   */
  readonly retryAt: Date | undefined;
  /** The latest scheduled time that a host has claimed. */
  readonly scheduledAt: Date | undefined;
  /** The run that started most recently. */
  readonly lastRun: RunReport | undefined;
  /** When the last successful run ended. */
  readonly succeededAt: Date | undefined;
  /**
   * The last attempt that failed, timed out or was interrupted, however long ago. Also a handover that no
   * host has taken.
   */
  readonly lastFailure: RunReport | undefined;
  /** The scheduled time of the skipped run, if `problems` includes "skipped". */
  readonly skippedAt: Date | undefined;
  /** The last ten runs, the most recent first. */
  readonly runs: readonly RunReport[];
  /** Which backend has an unreadable copy of the job's record, and what is wrong with it. */
  readonly corruption: string | undefined;
}

/** @internal */
export interface JobObservation {
  readonly record: JobRecord;
  readonly isLocked: boolean;
  readonly corruption: string | undefined;
}

/** @internal */
export function jobReport(name: string, observed: JobObservation, nowMs: number): JobReport {
  const { isLocked, corruption } = observed;
  const { record, lastStarted, lastFailure, skipped, retryMs, problems } = jobStatus(observed.record, {
    isLocked,
    nowMs,
  });
  const last = lastStarted && runReport(lastStarted);
  const isWaitingForRetry =
    retryMs !== undefined && last?.outcome !== "running" && last?.outcome !== "handed-over";

  return {
    name,
    state: isWaitingForRetry ? "retrying" : (last?.outcome ?? "scheduled"),
    problems: corruption === undefined ? problems : [...problems, "corrupt"],
    cron: record.schedule?.cron,
    timeZone: record.schedule?.timeZone,
    nextRunAt: dateOf(nextRunMs(record)),
    retryAt: dateOf(retryMs),
    scheduledAt: dateOf(record.claim?.scheduledMs),
    lastRun: last,
    succeededAt: dateOf(record.lastSuccess?.endedMs),
    lastFailure: lastFailure && runReport(lastFailure),
    skippedAt: dateOf(skipped?.scheduledMs),
    runs: record.runs.map(runReport),
    corruption,
  };
}

function runReport(run: RunEntry): RunReport {
  const hasStarted = run.outcome !== "skipped";
  return {
    scheduledAt: dateOf(run.scheduledMs),
    repeatOf: dateOf(repeatedMs(run)),
    outcome: run.outcome,
    attempt: hasStarted ? attemptsStarted(run) : run.attempt,
    startedAt: hasStarted ? dateOf(run.startedMs) : undefined,
    endedAt: hasStarted ? dateOf(run.endedMs) : undefined,
    label: run.label,
    token: run.token === 0 ? undefined : run.token,
    interrupted: run.interrupted,
    missed: run.missed,
    reason: run.reason,
  };
}

function dateOf(ms: number | undefined): Date | undefined {
  return ms === undefined || ms === Infinity ? undefined : new Date(ms);
}
