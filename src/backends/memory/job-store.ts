/** Job records in memory. */
import type { JobStore, Read, Stored } from "../../core/store/store.js";

interface MemoryJobStore {
  readonly store: JobStore<object>;
  /** Deletes the records that have expired. */
  sweep(): void;
  clear(): void;
}

export function createMemoryJobStore(nowMs: () => number, readMetadata: () => Read<object>): MemoryJobStore {
  const jobs = new Map<string, Stored<string, object> & { readonly retainUntil: number }>();

  /** Deletes the record if it has expired. */
  function jobOf(job: string): Stored<string, object> | undefined {
    if ((jobs.get(job)?.retainUntil ?? Infinity) <= nowMs()) jobs.delete(job);
    return jobs.get(job);
  }

  return {
    store: {
      readJob: async (job) => ({ ...readMetadata(), job: jobOf(job) }),
      async swapJob(job, value, seen, retainUntil = Infinity) {
        if (jobs.get(job)?.version !== seen.job?.version) return "conflict";
        const version = {};
        jobs.set(job, { value, version, retainUntil });
        return { version };
      },
      listJobs: async () => ({
        keys: [...jobs.keys()].filter((job) => jobOf(job) !== undefined),
        next: undefined,
      }),
    },
    sweep() {
      for (const each of jobs.keys()) jobOf(each);
    },
    clear: () => jobs.clear(),
  };
}
