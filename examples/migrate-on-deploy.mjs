/**
 * Run this before each new instance starts serving. One instance migrates, while the others wait and then find
 * nothing left to do.
 *
 *     QUORUM_LOCK_BACKENDS=postgres://db/app node migrate-on-deploy.mjs && node server.mjs
 *
 * On MySQL, append ?table=quorum_lock_app.quorum_lock to the URL in all clients. Flyway and Prisma refuse to migrate a new
 * database that already has the lock table; see docs/locking/recipes.md.
 *
 * To try it on one host, use sqlite:locks.db as the backend. If a single command runs your migrations, you
 * don't need a script: `quorum-lock run --key migrate --wait 10m -- npx prisma migrate deploy`
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { openLocker } from "quorum-lock/config";

const locker = await openLocker();

await locker.withLock("migrate", { waitMs: 10 * 60_000 }, async (lease) => {
  for (const step of ["create accounts", "add currency", "index owner"]) {
    if (isDone(step)) continue;
    lease.assertHeld(); // throws if the lock was lost, and the deployment stops here
    markDone(step); // your migration
    console.log(`migrated: ${step}`);
  }
});
console.log("the schema is up to date");

await locker.close();

/** A file stands in for your database's table of applied migrations. */
function doneSteps() {
  const file = process.env.MIGRATIONS_FILE ?? "migrations.json";
  return { file, steps: existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : [] };
}

function isDone(step) {
  return doneSteps().steps.includes(step);
}

function markDone(step) {
  const { file, steps } = doneSteps();
  writeFileSync(file, JSON.stringify([...steps, step]));
}
