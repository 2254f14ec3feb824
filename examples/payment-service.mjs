/**
 * A payment that must not happen twice. The lock keeps other processes out, and the guard rejects a write from a
 * process that was paused for so long that another one now holds the lock.
 *
 *     npm install pg ioredis
 *     DATABASE_URL=postgres://… QUORUM_LOCK_BACKENDS=redis://a,redis://b,redis://c node payment-service.mjs
 *
 * Set QUORUM_LOCK_BACKENDS first. To try it on one host, use sqlite:locks.db.
 */
import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { guardPostgresTransaction, postgresMarksSchema } from "quorum-lock/guard/postgres";

const database = new pg.Pool({ connectionString: process.env.DATABASE_URL });
database.on("error", console.error); // or an idle connection that breaks would crash the process
const locker = await openLocker();

// In a real service, run these once in a migration.
await database.query(postgresMarksSchema());
// Despite IF NOT EXISTS, this fails if two processes run it at the same moment.
await locker.withLock("migrate", () =>
  database.query("CREATE TABLE IF NOT EXISTS payments (invoice text PRIMARY KEY, cents bigint)"),
);

async function pay(invoice, cents) {
  return await locker.withLock(`invoice:${invoice}`, (lease) =>
    guardPostgresTransaction(database, lease, async (tx) => {
      const { rowCount } = await tx.query("SELECT FROM payments WHERE invoice = $1", [invoice]);
      if (rowCount === 0) await tx.query("INSERT INTO payments VALUES ($1, $2)", [invoice, cents]);
      return rowCount === 0 ? "paid" : "already paid";
    }),
  );
}

// Simulate a double click.
const answers = await Promise.all([pay("2026-11", 4_200), pay("2026-11", 4_200)]);
console.log(answers.sort().join(", "));

await locker.close();
await database.end();
