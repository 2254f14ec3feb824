/** The metrics page of `quorum-lock serve`. It covers all jobs, so that those of crontab and Kubernetes get alerts too. */
import type { Locker } from "../../api/locker.js";
import { ClosedError, messageOf } from "../../errors/errors.js";
import { OBSERVE, observeLocker, type LockObserver } from "../../locker/report/events.js";
import type { JobReport } from "../../jobs/records/job-report.js";
import { processSystem } from "../../locker/time/system.js";
import { orTimeout } from "../../locker/time/interruption.js";
import { createMetricsExporter } from "../../prometheus.js";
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

export function createJobMetricsExporter(locker: Locker): JobMetricsExporter {
  let jobs: readonly JobReport[] = [];
  let refreshing: Promise<void> | undefined;
  let refreshedAtMs = -Infinity;
  let isFailing = false;

  async function refresh(): Promise<void> {
    try {
      jobs = await locker.admin.jobs();
      isFailing = false;
    } catch (error) {
      // The last known state stays on the page, so its jobs become overdue and raise an alert.
      if (!isFailing && !(error instanceof ClosedError))
        printError(`cannot list the jobs for /metrics: ${messageOf(error)}`);
      isFailing = true;
    }
    refreshedAtMs = performance.now();
    refreshing = undefined;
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
      return page.text();
    },
  };
}
