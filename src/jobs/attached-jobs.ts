/** Keeps a locker's jobs on that locker, where the ES module and CommonJS builds both find them. */
import type { LockerJobs } from "./locker-jobs.js";

const JOBS = Symbol.for("quorum-lock.jobs");

/** Undefined until `createJobs` has been called with this locker. */
export function attachedJobs(locker: object): LockerJobs | undefined {
  return Reflect.get(locker, JOBS) as LockerJobs | undefined;
}

export function attachJobs(locker: object, jobs: LockerJobs): LockerJobs {
  Object.defineProperty(locker, JOBS, { value: jobs });
  return jobs;
}
