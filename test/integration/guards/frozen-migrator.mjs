/**
 * Runs the migration `cents * 100` with a recipe of examples/fencing/, and prints how it ended:
 * `node frozen-migrator.mjs drizzle postgres://… [TEXT]`. The process freezes just before it sends the first
 * statement that contains TEXT.
 */
import { mkdirSync, writeFileSync, writeSync } from "node:fs";
import { sql } from "kysely";
import pg from "pg";
import { isLockLost } from "quorum-lock";
import { openLocker } from "quorum-lock/config";
import { postgresGuard } from "quorum-lock/guard/postgres";

const MIGRATION = "UPDATE prices SET cents = cents * 100";
const [orm, url] = process.argv.slice(2);
let freezeAt = process.argv[4];

const pool = new pg.Pool({ connectionString: url }).on("error", () => undefined);
pool.on("connect", (client) => {
  const query = client.query.bind(client);
  client.query = (statement, ...more) => {
    if (freezeAt !== undefined && (statement.text ?? statement).includes(freezeAt)) {
      freezeAt = undefined;
      writeSync(1, "frozen\n");
      process.kill(process.pid, "SIGSTOP");
    }
    return query(statement, ...more);
  };
});

function drizzleFolder() {
  const folder = `drizzle-${process.pid}`;
  mkdirSync(`${folder}/meta`, { recursive: true });
  writeFileSync(`${folder}/meta/_journal.json`, JSON.stringify({ entries: [{ when: 1, tag: "cents" }] }));
  writeFileSync(`${folder}/cents.sql`, MIGRATION);
  return folder;
}
const provider = { getMigrations: async () => ({ cents: { up: (db) => sql.raw(MIGRATION).execute(db) } }) };

const { runMigrations } = await import(`./${orm}-migrations.js`);
const locker = await openLocker({ backends: [url], ttlMs: 3_000 });
locker.on("warning", () => undefined);
const db = postgresGuard(pool, { idleTimeoutMs: 2_000 });
console.log(
  await runMigrations(locker, db, orm === "drizzle" ? drizzleFolder() : provider).then(
    () => "migrated",
    (error) => `${error.code}, lost: ${isLockLost(error)}`,
  ),
);
await Promise.all([locker.close(), pool.end()]);
