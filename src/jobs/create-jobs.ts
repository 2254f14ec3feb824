/** `createJobs`: adds jobs to a locker. */
import type { Locker } from "../core/api/locker.js";
import { optionNames, rejectUnknownOptions } from "../core/errors/validate.js";
import { internalsOf } from "../core/locker/hold/internals.js";
import { attachedJobs, attachJobs } from "./attached-jobs.js";
import type { Jobs } from "./jobs.js";
import { LockerJobs } from "./locker-jobs.js";
import type { JobContext } from "./run/start.js";
import { resolvePollInterval } from "./schedule/job-poll.js";

/** Options for `createJobs`. */
export interface JobsOptions {
  /**
   * How often the scheduled jobs are checked between runs, in milliseconds: from 1,000 to one day, or 0 for
   * never. Default 10,000. It can't be changed while a job is scheduled.
   *
   * With 0 or more than 30,000, the locker closes its idle connections, so that a serverless database can
   * sleep.
   */
  readonly pollIntervalMs?: number | undefined;
}

const OPTIONS = optionNames<JobsOptions>({ pollIntervalMs: true });

/**
 * Returns the jobs of a locker. Every call with the same locker returns the same object. See
 * `docs/jobs/scheduled-jobs.md`.
 *
 * Closing the locker stops its schedules, and waits for running jobs for `drainMs`. After half of that time,
 * the signal of each running job with `retries` aborts with `SHUTDOWN`. Its lease stays valid. When the job
 * returns, its run is handed over: another host may resume it at once, and no retry is used up.
 *
 * @example
 * ```ts
 * import { openLocker } from "quorum-lock/config";
 * import { createJobs } from "quorum-lock/jobs";
 *
 * const jobs = createJobs(await openLocker());
 * await jobs.schedule("nightly-report", { cron: "0 3 * * *" }, () => console.log("report"));
 * ```
 *
 * @throws InvalidOptionError
 */
export function createJobs(locker: Locker, options: JobsOptions = {}): Jobs {
  rejectUnknownOptions(options, OPTIONS, "the options of createJobs");
  const jobs = jobsOf(locker);
  if (options.pollIntervalMs !== undefined) jobs.setPollInterval(resolvePollInterval(options.pollIntervalMs));
  return jobs;
}

/** For the CLI and NestJS, which read and run jobs in ways that the library doesn't offer. @internal */
export function jobContextOf(locker: Locker): JobContext {
  return jobsOf(locker).context;
}

/**
 * A second object wouldn't know of the first one's runs, and could start a job beside a run that has lost its
 * lock.
 */
function jobsOf(locker: Locker): LockerJobs {
  const internals = internalsOf(locker);
  return attachedJobs(locker) ?? attachJobs(locker, new LockerJobs(internals));
}
