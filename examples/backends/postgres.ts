import pg from "pg";
import { createLocker } from "quorum-lock";
import { postgres } from "quorum-lock/postgres";

const pool = new pg.Pool({ connectionString: "postgres://app@127.0.0.1:5432/app" });
const locker = createLocker({ backends: [postgres(pool)] });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
await pool.end();
