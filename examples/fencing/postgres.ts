import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { postgresGuard } from "quorum-lock/guard/postgres";

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on("error", console.error); // without a listener, a dropped connection crashes Node

const locker = await openLocker(); // reads QUORUM_LOCK_BACKENDS
const db = postgresGuard(pool);
await db.createTable(); // quorum_lock_marks: the highest token for each lock key

await locker.withLock("account:7", async (lease) => {
  const { rows } = await db.query(lease, "SELECT balance FROM accounts WHERE id = 7");
  const balance = Number(rows[0].balance) + 20; // slow work can go here; no transaction is open
  await db.query(lease, "UPDATE accounts SET balance = $1 WHERE id = 7", [balance]);
  console.log(balance);
});

await Promise.all([locker.close(), pool.end()]);
