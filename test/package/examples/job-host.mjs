/** One host for job-runs.nightly.test.ts. Each message makes it call `catchUp`, or shut down. */
import { once } from "node:events";
import mysql from "mysql2/promise";
import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { mysqlGuard } from "quorum-lock/guard/mysql";
import { postgresGuard } from "quorum-lock/guard/postgres";

const [dialect, url] = process.argv.slice(2);
const { catchUp } = await import(`./${dialect}.js`);
const isPostgres = dialect === "postgres";
const pool = isPostgres ? new pg.Pool({ connectionString: url }) : mysql.createPool(url);
const db = isPostgres ? postgresGuard(pool) : mysqlGuard(pool, { table: "test.quorum_lock_marks" });
await db.createTable();
const locker = await openLocker();
locker.on("warning", () => undefined);
console.error = () => undefined; // a frozen run logs that the guard has rejected its outcome

const BEHAVIORS = {
  succeeds: () => undefined,
  throws: () => Promise.reject(new Error("the order's currency is '€?'")),
  // It returns without an error, as a loop that checks its signal does.
  hangs: (lease) => once(lease.signal, "abort"),
};

async function tick({ id, period, behavior, ...settings }) {
  const run = (lease, started) => {
    process.send({ started: started.toISOString() });
    return BEHAVIORS[behavior](lease);
  };
  const outcome = await catchUp(
    { locker, pool, db },
    { name: "report", run, ...settings },
    new Date(period),
  ).then(
    () => "done",
    ({ code, message }) => code ?? message,
  );
  process.send({ id, outcome });
}

process.on("message", tick);
process.once("SIGTERM", () => locker.close({ drainMs: 100 }).then(() => process.exit()));
process.on("disconnect", () => process.exit());
process.send({ id: "ready" });
