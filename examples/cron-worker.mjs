/**
 * A job that runs once, however many machines have it in their crontab.
 *
 *     QUORUM_LOCK_BACKENDS=redis://a,redis://b,redis://c node cron-worker.mjs
 *
 * Set QUORUM_LOCK_BACKENDS first. To try it on one machine, use sqlite:locks.db.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { openLocker } from "quorum-lock/config";

const locker = await openLocker();

// For a daily, weekly or monthly job, the day tells which run it is.
const today = new Date(new Date().setHours(0, 0, 0, 0));
const outcome = await locker.runOnce("nightly-report", { scheduledAt: today }, (lease) =>
  writeReport(lease.signal),
);
if (outcome.ran) {
  console.log("this machine wrote the report");
} else if (outcome.reason !== "already-ran") {
  // If another machine did it, nothing is printed, since cron would mail it.
  console.error(outcome);
  process.exitCode = 1;
}

await locker.close();

/** Your job. The signal aborts when the lock is lost: pass it to whatever waits. */
async function writeReport(signal) {
  await sleep(100, undefined, { signal });
}
