/** Implements `Jobs`. All it needs from the lock is the core, and a way to acquire. */
import { InvalidOptionError } from "../core/errors/errors.js";
import { notAFunctionError } from "../core/errors/validate.js";
import type { LockerInternals } from "../core/locker/hold/internals.js";
import { forgetJob, getJob, listJobs } from "./admin/jobs.js";
import type { Jobs } from "./jobs.js";
import { copyRecord } from "./records/copy-record.js";
import { createJobCore } from "./records/job-core.js";
import { checkJobName } from "./records/job-store.js";
import { JobLocks } from "./run/job-locks.js";
import { runOnce } from "./run/run-once.js";
import type { JobContext } from "./run/start.js";
import { Scheduler } from "./schedule/scheduler.js";
import type { JobEvents } from "./records/job-events.js";
import type { JobReport } from "./records/job-report.js";
import type { RunOnceOptions } from "./run/run-once-options.js";
import type { ScheduledRun } from "./run/run-options.js";
import type { RunOnceResult } from "./run/run-once-result.js";
import type { ScheduledFunction, ScheduledJob, ScheduleOptions } from "./schedule/schedule-options.js";

export class LockerJobs implements Jobs {
  readonly #context: JobContext;
  readonly #scheduler: Scheduler;

  constructor(locker: LockerInternals) {
    const core = createJobCore(locker.core);
    const locks = new JobLocks(core, locker.acquire);
    this.#context = { core, locks };
    this.#scheduler = new Scheduler(this.#context);

    core.hooks.onDrain = (drainMs) => void locks.handover.startDrain(drainMs);
    core.hooks.copyRecord = (name, targets) => copyRecord(core, name, targets);
    core.closing.listen(() => this.#scheduler.close());
  }

  get context(): JobContext {
    return this.#context;
  }

  setPollInterval(intervalMs: number): void {
    this.#scheduler.setPollInterval(intervalMs);
  }

  async runOnce<T>(
    key: string,
    options: RunOnceOptions,
    job: (run: ScheduledRun) => T | Promise<T>,
  ): Promise<RunOnceResult<T>> {
    if (typeof job !== "function") throw notAFunctionError("job", job);
    return runOnce(this.#context, key, options, job);
  }

  schedule(name: string, options: ScheduleOptions, job: ScheduledFunction): Promise<ScheduledJob> {
    return this.#scheduler.add(name, options, job);
  }

  async list(): Promise<readonly JobReport[]> {
    const reports: JobReport[] = [];
    for await (const report of this.iterate()) reports.push(report);
    return reports;
  }

  iterate(): AsyncIterable<JobReport> {
    return listJobs(this.#context.core);
  }

  async get(name: string): Promise<JobReport | undefined> {
    return getJob(this.#context.core, checkJobName(name));
  }

  async forget(name: string): Promise<JobReport | undefined> {
    const job = await forgetJob(this.#context.core, checkJobName(name));
    this.#scheduler.refresh(name);
    return job;
  }

  status(): readonly JobReport[] {
    return this.#scheduler.reports();
  }

  on<Name extends keyof JobEvents>(name: Name, listener: (event: JobEvents[Name]) => void): () => void {
    if (name !== "jobFailed" && name !== "jobSkipped")
      throw new InvalidOptionError("event", "jobFailed or jobSkipped", name);
    if (typeof listener !== "function") throw new InvalidOptionError("listener", "a function", listener);
    return this.#context.core.events.on(name, listener);
  }
}
