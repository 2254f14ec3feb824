import { StaleTokenError } from "quorum-lock";
import { openLocker } from "quorum-lock/config";
import { deposit, pool } from "./accounts.js";

const locker = await openLocker();

// Nothing renews this lease, as if its process had frozen.
const frozen = await locker.acquire("account:7", { ttlMs: 3_000, keepAlive: false });

// The next holder waits for that lease to expire.
console.log("balance", await locker.withLock("account:7", (lease) => deposit(lease, 7, 20)));

try {
  await deposit(frozen, 7, 1_000);
} catch (error) {
  if (!(error instanceof StaleTokenError)) throw error;
  console.log(error.code);
}
await Promise.all([locker.close(), pool.end()]);
