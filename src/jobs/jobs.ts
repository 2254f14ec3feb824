/** The public interface of a locker's jobs. */
import type { JobEvents } from "./records/job-events.js";
import type { JobReport } from "./records/job-report.js";
import type { RunOnceOptions } from "./run/run-once-options.js";
import type { ScheduledRun } from "./run/run-options.js";
import type { RunOnceResult } from "./run/run-once-result.js";
import type { ScheduledFunction, ScheduledJob, ScheduleOptions } from "./schedule/schedule-options.js";

/**
 * Runs jobs on one of many hosts, and reads their records. Before 1.0, any release may change the reports.
 */
export interface Jobs {
  /**
   * Runs `job` under the lock, unless this run has already started on any host. The outcome says why a run
   * was skipped, and `docs/jobs/failures.md` lists the possible causes. The servers keep a key's record for
   * 41 days after its last run, so use one key per job, not one per run. A job that runs more rarely loses
   * its history.
   *
   * Rejects with the error of the job's last attempt, with `LEASE_LOST` or `TIMEOUT` as `withLock` does, or
   * with `ABORTED`, `CLOSED`, `DEPLOYMENT_MISMATCH`, `SAME_BACKEND`, `INVALID_KEY`, `INVALID_OPTION` or
   * `MISSING_PACKAGE`. It rejects with `SHUTDOWN` if a drain has handed the run over, which another call for
   * the same run then resumes. It rejects with `BACKEND_WRONG_TYPE` if only a newer version can read the
   * job's record. It rejects with `NESTED_RUN` inside a job's run. In an outage it doesn't reject, but skips
   * the run and warns with `JOB_NO_QUORUM`.
   *
   * @example
   * ```ts
   * import { createLocker } from "quorum-lock";
   * import { createJobs } from "quorum-lock/jobs";
   * import { memory } from "quorum-lock/memory";
   *
   * const locker = createLocker({ backends: [memory(), memory(), memory()] });
   * const jobs = createJobs(locker);
   * const outcome = await jobs.runOnce("nightly-report", { cron: "0 3 * * *" }, async ({ lease }) => {
   *   return `written with token ${lease.token}`;
   * });
   * console.log(outcome.ran ? outcome.result : `skipped: ${outcome.reason}`);
   * await locker.close();
   * ```
   */
  runOnce<T>(
    key: string,
    options: RunOnceOptions,
    job: (run: ScheduledRun) => T | Promise<T>,
  ): Promise<RunOnceResult<T>>;
  /**
   * Runs a job on a cron schedule. Each run executes on a single host, no matter how many hosts call this
   * method.
   *
   * Each scheduled run starts at most once, unless the job has `retries`. If runs were missed, only the most
   * recent one is started late. A run that is due while the previous one is still going waits for it. But if
   * that run has lost its lock and ignores its signal, only its own host knows, and another host may start
   * beside it. See `docs/jobs/scheduled-jobs.md`.
   *
   * An error thrown by the job is emitted as a `jobFailed` event and shown by `quorum-lock jobs`. The first
   * call waits up to four seconds for the servers. It rejects with `DEPLOYMENT_MISMATCH` if they store other
   * settings, such as another `maxValidityMs`, but not if they are down. It also rejects with `INVALID_KEY`,
   * `INVALID_OPTION`, `MISSING_PACKAGE` or `CLOSED`.
   *
   * @example
   * ```ts
   * import { createLocker } from "quorum-lock";
   * import { createJobs } from "quorum-lock/jobs";
   * import { memory } from "quorum-lock/memory";
   *
   * const locker = createLocker({ backends: [memory(), memory(), memory()] });
   * const jobs = createJobs(locker);
   * const report = await jobs.schedule("nightly-report", { cron: "0 3 * * *" }, ({ scheduledAt }) => {
   *   console.log(`report for ${scheduledAt.toISOString()}`);
   * });
   * await report.stop();
   * await locker.close();
   * ```
   */
  schedule(name: string, options: ScheduleOptions, job: ScheduledFunction): Promise<ScheduledJob>;
  /**
   * Lists the jobs created by `schedule`, `runOnce` and the CLI, sorted by name, with their recent runs.
   * Rejects with a `BackendError` if too few backends respond or support listing. memcached doesn't support
   * listing.
   *
   * @example
   * ```ts
   * import { createLocker } from "quorum-lock";
   * import { createJobs } from "quorum-lock/jobs";
   * import { memory } from "quorum-lock/memory";
   *
   * const locker = createLocker({ backends: [memory(), memory(), memory()] });
   * for (const { name, problems } of await createJobs(locker).list()) {
   *   if (problems.length > 0) console.log(name, problems);
   * }
   * ```
   */
  list(): Promise<readonly JobReport[]>;
  /**
   * Like {@link Jobs.list}, but reads the jobs a few hundred at a time, so that only their names must all fit
   * in memory. If the list may be incomplete, it yields the jobs that it has found before it rejects. Can be
   * iterated once.
   */
  iterate(): AsyncIterable<JobReport>;
  /**
   * Resolves to the job with this name, or to undefined if there is none. Works on every backend. Rejects
   * with a `BackendError` if too few backends respond, or with `INVALID_KEY`.
   */
  get(name: string): Promise<JobReport | undefined>;
  /**
   * Deletes the schedule and history of a job that was renamed or removed. It also unblocks a job whose last
   * run is recorded in the future. Past runs are not started again. If a host still schedules the job, that
   * host recreates it. Resolves to the job as it was, or to undefined if there is none. Rejects like
   * {@link Jobs.get}.
   */
  forget(name: string): Promise<JobReport | undefined>;
  /**
   * The jobs that this locker schedules, including their runs on other hosts. It sends no requests. A job's
   * status is refreshed at each of its scheduled times, and between them by the poll (`pollIntervalMs`): at
   * least hourly, and at every poll while metrics are exported.
   */
  status(): readonly JobReport[];
  /**
   * Adds an event listener, and returns a function that removes it. Errors thrown by the listener are
   * ignored.
   */
  on<Name extends keyof JobEvents>(name: Name, listener: (event: JobEvents[Name]) => void): () => void;
}
