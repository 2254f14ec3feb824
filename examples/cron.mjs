/**
 * Starts a report once an hour, however many replicas run this file. docs/locking/cron-jobs.md explains it.
 * It needs the packages croner and pg, and the variables QUORUM_LOCK_BACKENDS and DATABASE_URL. To see it
 * work, set SCHEDULE to "0,10,20,30,40,50 * * * * *", which is every ten seconds.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Cron } from "croner";
import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { postgresGuard } from "quorum-lock/guard/postgres";

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on("error", console.error); // or an idle connection that breaks would crash the process
const db = postgresGuard(pool);
await db.createTable();

const locker = await openLocker();
await locker.withLock("report-migration", (lease) =>
  db.query(
    lease,
    "CREATE TABLE IF NOT EXISTS report_runs (period timestamptz PRIMARY KEY, finished_at timestamptz)",
  ),
);

const schedule = process.env.SCHEDULE ?? "0 * * * *";
const cron = new Cron(schedule, { timezone: "UTC", catch: (error) => console.error(error) }, async () => {
  // The latest scheduled time, so that a late timer gets the same period as a punctual one. Croner leaves out
  // the second of its reference time.
  const [period] = cron.previousRuns(1, new Date(Date.now() + 1_000));

  const hasRun = await unlessHeld((lease) => reportOnce(lease, period.toISOString()));
  if (!hasRun) console.log(`Skipped ${period.toISOString()}`);
});
process.once("SIGTERM", shutDown).once("SIGINT", shutDown);
console.log(`The next report is due at ${cron.nextRun().toISOString()}`);

/** Skips if the key is held, but waits for the servers. Otherwise every replica could miss this period. */
async function unlessHeld(job) {
  try {
    return (await locker.tryWithLock("report", job))?.result;
  } catch (error) {
    if (error.code !== "QUARANTINED" && error.code !== "NO_QUORUM") throw error;
    // Another replica may have finished by then, which the row will show.
    return locker.withLock("report", job);
  }
}

// #region once
/** The lock keeps two reports from overlapping, and the row keeps a period from starting twice. */
async function reportOnce(lease, period) {
  const claim = "INSERT INTO report_runs (period) VALUES ($1) ON CONFLICT DO NOTHING";
  const { rowCount } = await db.query(lease, claim, [period]);
  if (rowCount === 0) return false;

  console.log(`Started ${period}`);
  await sleep(300, undefined, { signal: lease.signal }); // your report
  await db.query(lease, "UPDATE report_runs SET finished_at = now() WHERE period = $1", [period]);
  console.log(`Finished ${period}`);
  return true;
}
// #endregion

/** Gives a running report ten seconds to finish. */
async function shutDown() {
  cron.stop();
  const { unreleased } = await locker.close({ drainMs: 10_000 });
  process.exit(unreleased.length);
}
