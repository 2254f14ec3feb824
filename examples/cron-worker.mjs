/**
 * A job that runs once, no matter how many hosts have it in their crontab.
 *
 *     QUORUM_LOCK_BACKENDS=redis://a,redis://b,redis://c node cron-worker.mjs
 *
 * To try it on one host, use sqlite:locks.db.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { openLocker } from "quorum-lock/config";
import { createJobs } from "quorum-lock/jobs";

const locker = await openLocker();

// The same schedule as in the crontab. The latest scheduled time identifies the run, even on a host that starts late.
const schedule = { cron: "0 3 * * *", timeZone: "UTC" };
const outcome = await createJobs(locker).runOnce("nightly-report", schedule, ({ lease }) =>
  writeReport(lease.signal),
);
if (outcome.ran) {
  console.log("this host wrote the report");
} else if (outcome.reason !== "already-ran") {
  // Stay silent if another host already ran the job, because cron emails any output.
  console.error(outcome);
  process.exitCode = 1;
}

await locker.close();

/** Your job. The signal aborts if the lock is lost, so pass it to anything that waits. */
async function writeReport(signal) {
  await sleep(100, undefined, { signal });
}
