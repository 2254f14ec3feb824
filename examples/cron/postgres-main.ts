/** Runs a nightly report, however many replicas run this file. It reads QUORUM_LOCK_BACKENDS and DATABASE_URL. */
import { Cron } from "croner";
import pg from "pg";
import type { Lease } from "quorum-lock";
import { openLocker } from "quorum-lock/config";
import { postgresGuard } from "quorum-lock/guard/postgres";
import { catchUp } from "./postgres.js";

declare function sendReport(lease: Lease, period: Date): Promise<void>; // your job

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL }).on("error", console.error);
const db = postgresGuard(pool);
await db.createTable();
const locker = await openLocker();

// #region timer
const job = { name: "report", maxAttempts: 3, retryDelayMs: 300_000, run: sendReport };
const schedule = new Cron("0 2 * * *", { timezone: "UTC" });

const timer = new Cron("* * * * *", { catch: (error) => console.error(error) }, async () => {
  const [period] = schedule.previousRuns(1, new Date(Date.now() + 1_000)); // includes this second
  await catchUp({ locker, pool, db }, job, period);
});
// #endregion

process.once("SIGTERM", async () => {
  timer.stop();
  await locker.close({ drainMs: 10_000 });
  process.exit();
});
