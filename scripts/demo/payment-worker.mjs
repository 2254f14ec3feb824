/**
 * Pays an amount from an account: it reads the balance, asks another service for approval, and writes the new
 * balance. `npm run demo` runs this file, and freezes it between the read and the write.
 *
 *     QUORUM_LOCK_BACKENDS=… DATABASE_URL=postgres://… APPROVAL_URL=http://… node payment-worker.mjs alice 10
 *
 * It needs a table `accounts (id text, balance integer)`, and the guard's table from `postgresMarksSchema()`.
 */
import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { postgresGuard } from "quorum-lock/guard/postgres";

const account = process.argv[2];
const amount = Number(process.argv[3]);

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on("error", console.error); // or an idle connection that breaks would crash the process
const db = postgresGuard(pool);
const locker = await openLocker();

try {
  await locker.withLock(`account:${account}`, pay);
} catch (error) {
  log("failed", { code: error.code, message: error.message });
  process.exitCode = 1;
} finally {
  await locker.close();
  await pool.end();
}

async function pay(lease) {
  // Guard the read too. Otherwise an older holder could still write after it, and we would overwrite that
  // payment.
  const { rows } = await db.query(lease, "SELECT balance FROM accounts WHERE id = $1", [account]);
  log("read", { token: lease.token, balance: rows[0].balance });

  const approval = await fetch(process.env.APPROVAL_URL, { method: "POST", body: String(amount) });
  if (!approval.ok) throw new Error("the payment was declined");

  const balance = rows[0].balance - amount;
  await db.query(lease, "UPDATE accounts SET balance = $2 WHERE id = $1", [account, balance]);
  log("wrote", { token: lease.token, balance });
}

function log(event, details) {
  console.log(JSON.stringify({ event, ...details }));
}
