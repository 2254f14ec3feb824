// Acquires "account", and writes its name to PostgreSQL on each message: `fork(this, [NAME, DATABASE_URL,
// ...BACKEND_URLS])`.
import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { checkPostgresToken } from "quorum-lock/guard/postgres";

const [name, connectionString, ...backends] = process.argv.slice(2);
const database = new pg.Client({ connectionString });
await database.connect();
const locker = await openLocker({ backends, ttlMs: 5_000, waitMs: 60_000 });
locker.on("warning", () => undefined);
const lease = await locker.acquire("account", { keepAlive: true });

process.on("message", () => void write().then((outcome) => process.send(outcome)));
process.send("acquired");

/** It doesn't check its lease, like a process that was frozen right after such a check. */
async function write() {
  await database.query("BEGIN");
  try {
    await checkPostgresToken(database, lease);
    await database.query("INSERT INTO writes (name) VALUES ($1)", [name]);
    await database.query("COMMIT");
    return "written";
  } catch (error) {
    await database.query("ROLLBACK");
    return error.code;
  }
}
