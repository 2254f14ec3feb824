/** Everything that one locker keeps for its jobs. All it needs from the lock is the core, and a way to acquire. */
import type { LockerCore } from "../locker/core.js";
import { createJobCore, type JobCore } from "./records/job-core.js";
import { JobRestorer } from "./records/job-restorer.js";
import { JobLocks, type Acquire } from "./run/job-locks.js";
import type { JobContext } from "./run/start.js";
import { Scheduler } from "./schedule/scheduler.js";

export class Jobs implements JobContext {
  readonly core: JobCore;
  readonly locks: JobLocks;
  readonly scheduler: Scheduler;
  readonly restorer: JobRestorer;

  constructor(core: LockerCore, acquire: Acquire) {
    this.core = createJobCore(core);
    this.locks = new JobLocks(core, acquire);
    this.scheduler = new Scheduler({ core: this.core, locks: this.locks });
    this.restorer = new JobRestorer(this.core);
  }
}
