/** The metrics page of `quorum-lock serve`. It covers all jobs, so that those of crontab and Kubernetes get alerts too. */
import type { Locker } from "../../api/locker.js";
import { ClosedError, messageOf } from "../../errors/errors.js";
import { OBSERVE, observeLocker, type LockObserver } from "../../locker/report/events.js";
import type { JobReport } from "../../jobs/records/job-report.js";
import { processSystem } from "../../locker/time/system.js";
import { orTimeout } from "../../locker/time/interruption.js";
import { createMetricsExporter } from "../../prometheus.js";
import { findAllJobs } from "../../summary/find-jobs.js";
import type { MeasuredLocker } from "../../telemetry/count-locks.js";
import { printError } from "../output/terminal.js";

export interface JobMetricsExporter {
  readonly contentType: string;
  text(): Promise<string>;
}

/** Several Prometheus servers may scrape at about the same time. */
const MIN_REFRESH_INTERVAL_MS = 1_000;
/** Well below the default scrape timeout. A listing that takes longer shows up in the next scrape. */
const MAX_REFRESH_WAIT_MS = 3_000;

const INCOMPLETE_HEADER =
  "# HELP dlock_jobs_incomplete 1 while jobs may be missing, because too few backends could list them\n" +
  "# TYPE dlock_jobs_incomplete gauge\n";

export function createJobMetricsExporter(locker: Locker): JobMetricsExporter {
  let jobs: readonly JobReport[] = [];
  let refreshing: Promise<void> | undefined;
  let refreshedAtMs = -Infinity;
  let isFailing = false;

  async function refresh(): Promise<void> {
    try {
      const { reports, fault } = await findAllJobs(locker);
      const found = new Set(reports.map(({ name }) => name));
      // The last known state of the others stays on the page, so they become overdue and raise an alert.
      jobs = fault === undefined ? reports : [...reports, ...jobs.filter(({ name }) => !found.has(name))];
      noteOutcome(fault);
    } catch (error) {
      noteOutcome(error);
    }
    refreshedAtMs = performance.now();
    refreshing = undefined;
  }

  function noteOutcome(error: unknown): void {
    if (error !== undefined && !isFailing && !(error instanceof ClosedError))
      printError(`cannot list all jobs for /metrics: ${messageOf(error)}`);
    isFailing = error !== undefined;
  }

  // The same locker, except that its status lists every job.
  const withAllJobs = {
    [OBSERVE]: (observer: LockObserver) => observeLocker(locker, observer),
    status: () => ({ ...locker.status(), jobs }),
  };
  const page = createMetricsExporter(withAllJobs as MeasuredLocker as Locker);

  return {
    contentType: page.contentType,
    async text() {
      if (performance.now() - refreshedAtMs >= MIN_REFRESH_INTERVAL_MS) refreshing ??= refresh();
      if (refreshing !== undefined) await orTimeout(processSystem, MAX_REFRESH_WAIT_MS, refreshing);
      return `${page.text()}${INCOMPLETE_HEADER}dlock_jobs_incomplete ${Number(isFailing)}\n`;
    },
  };
}
