import { setTimeout as sleep } from "node:timers/promises";
import { openLocker } from "quorum-lock/config";
import { deposit } from "./accounts.js";

const locker = await openLocker(); // reads QUORUM_LOCK_BACKENDS

const shutdown = new AbortController();
process.once("SIGINT", shutDown).once("SIGTERM", shutDown);

while (!shutdown.signal.aborted) {
  try {
    await locker.withLock("account:7", { signal: shutdown.signal }, async (lease) => {
      const balance = await deposit(lease, 7, 20);
      console.log(`balance ${balance}, token ${lease.token}`);
    });
  } catch (error) {
    if (!shutdown.signal.aborted) console.error(error);
  }
  await sleep(1_000);
}

async function shutDown() {
  shutdown.abort(); // ends a wait for the lock, but not a running deposit
  await locker.close({ drainMs: 10_000 }); // gives that deposit ten seconds
  process.exit();
}
