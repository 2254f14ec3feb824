/** Scheduled jobs that run on one of many hosts. See `docs/jobs/scheduled-jobs.md`. */
export { createJobs, type JobsOptions } from "./create-jobs.js";
export type { Jobs } from "./jobs.js";
export type { JobEvents, SkipReason } from "./records/job-events.js";
export type { JobProblem, JobReport, RunReport } from "./records/job-report.js";
export type { Outcome as RunState } from "./rules/job-record.js";
export type { RunOnceOptions } from "./run/run-once-options.js";
export type { RunOptions, ScheduledRun } from "./run/run-options.js";
export type { RunOnceResult } from "./run/run-once-result.js";
export type { ScheduledFunction, ScheduledJob, ScheduleOptions } from "./schedule/schedule-options.js";
