import { createPool } from "mysql2/promise";
import { createLocker } from "quorum-lock";
import { mysql } from "quorum-lock/mysql";

const pool = createPool("mysql://app@127.0.0.1:3306/app");
const locker = createLocker({ backends: [mysql(pool)] });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
await pool.end();
