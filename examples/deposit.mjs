/**
 * Adds 20 to a balance, with slow work between the read and the write. The README has the commands that run
 * it. It needs QUORUM_LOCK_BACKENDS and DATABASE_URL.
 */
import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { postgresGuard } from "quorum-lock/guard/postgres";

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on("error", console.error); // or an idle connection that breaks would crash the process
const locker = await openLocker();
process.once("SIGTERM", shutDown).once("SIGINT", shutDown);

// #region guard
const db = postgresGuard(pool); // from "quorum-lock/guard/postgres", with your pg pool
await db.createTable(); // for the highest token of each key
// #endregion

await locker.withLock("migration", (lease) =>
  db.query(lease, "CREATE TABLE IF NOT EXISTS accounts (id, balance) AS VALUES (7, 100)"),
);

// #region guard
await locker.withLock("account:7", async (lease) => {
  const { rows } = await db.query(lease, "SELECT balance FROM accounts WHERE id = 7");
  await new Promise((resolve) => setTimeout(resolve, 1_000)); // slow work, such as a fraud check

  // If a newer holder has used the guard in the meantime, this throws and writes nothing.
  await db.query(lease, "UPDATE accounts SET balance = $1::numeric + 20 WHERE id = 7", [rows[0].balance]);
  console.log(`Added 20 to ${rows[0].balance}, with token ${lease.token}`);
});
// #endregion
await shutDown();

/** Gives a running deposit ten seconds to finish. */
async function shutDown() {
  const { unreleased } = await locker.close({ drainMs: 10_000 });
  process.exit(unreleased.length);
}
