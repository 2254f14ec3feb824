/** Lists jobs for an operator, who needs those that can be found even if others may be missing. */
import type { Locker } from "../../core/api/locker.js";
import { BackendError } from "../../core/errors/errors.js";
import { createJobs } from "../../jobs/create-jobs.js";
import type { JobReport } from "../../jobs/records/job-report.js";

/** Can be iterated once. */
export interface JobSearch extends AsyncIterable<JobReport> {
  /** Why jobs may be missing; undefined if none is. The value is final once the iteration has ended. */
  readonly fault: BackendError | undefined;
}

export function findJobs(locker: Locker): JobSearch {
  const search = {
    fault: undefined as BackendError | undefined,
    async *[Symbol.asyncIterator](): AsyncGenerator<JobReport> {
      try {
        yield* createJobs(locker).iterate();
      } catch (error) {
        if (!(error instanceof BackendError)) throw error;
        search.fault = error;
      }
    },
  };
  return search;
}

export async function findAllJobs(
  locker: Locker,
): Promise<{ readonly reports: readonly JobReport[]; readonly fault: BackendError | undefined }> {
  const search = findJobs(locker);
  const reports: JobReport[] = [];
  for await (const report of search) reports.push(report);
  return { reports, fault: search.fault };
}

export function missingJobsText(fault: BackendError): string {
  return `jobs may be missing: ${fault.message}`;
}
