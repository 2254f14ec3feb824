import Database from "libsql";
import { createLocker } from "quorum-lock";
import { sqlite } from "quorum-lock/sqlite";

const database = new Database("locks.db");
const locker = createLocker({ backends: [sqlite(database)] });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
database.close();
