/** The README's first two examples. They lock on the servers in QUORUM_LOCK_BACKENDS. */
// #region withLock
import { openLocker } from "quorum-lock/config";

const locker = await openLocker(); // reads QUORUM_LOCK_BACKENDS

await locker.withLock("report:daily", async (lease) => {
  console.log(`Holding ${lease.key}, with fencing token ${lease.token}`);
});
// #endregion

// #region acquire
const lease = await locker.acquire("import:orders", { ttlMs: 10_000, keepAlive: false });
try {
  for (const page of [1, 2, 3]) {
    await lease.extend(); // another ten seconds; throws if the lock was lost
    console.log(`Importing page ${page}`);
  }
} finally {
  await lease.release();
}
// #endregion
