/** Runs a nightly report, however many replicas run this file. It reads QUORUM_LOCK_BACKENDS and DATABASE_URL. */
import { Cron } from "croner";
import mysql from "mysql2/promise";
import type { Lease } from "quorum-lock";
import { openLocker } from "quorum-lock/config";
import { mysqlGuard } from "quorum-lock/guard/mysql";
import { catchUp } from "./mysql.js";

declare function sendReport(lease: Lease, period: Date): Promise<void>; // your job

const pool = mysql.createPool({ uri: process.env.DATABASE_URL });
const db = mysqlGuard(pool, { table: "shop.quorum_lock_marks" }); // "shop" is your database
await db.createTable();
const locker = await openLocker();

const job = { name: "report", maxAttempts: 3, retryDelayMs: 300_000, run: sendReport };
const schedule = new Cron("0 2 * * *", { timezone: "UTC" });

const timer = new Cron("* * * * *", { catch: (error) => console.error(error) }, async () => {
  const [period] = schedule.previousRuns(1, new Date(Date.now() + 1_000)); // includes this second
  await catchUp({ locker, pool, db }, job, period);
});

process.once("SIGTERM", async () => {
  timer.stop();
  await locker.close({ drainMs: 10_000 });
  process.exit();
});
