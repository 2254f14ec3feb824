// Repeatedly acquires the lock through the library, and logs each moment at which it believes that it holds it.
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createLocker } from "quorum-lock";
import { loadConfig } from "quorum-lock/config";

const [path] = process.argv.slice(2);
const { options } = await loadConfig();
const locker = createLocker(options);
for (let n = 1; ; n++) {
  try {
    await locker.withLock("shared", { ttlMs: 2_000, waitMs: 5_000 }, async (lease) => {
      const isLong = Math.random() < 0.01;
      for (let i = 0; i < (isLong ? 300 : 3); i++) {
        const at = process.hrtime.bigint() / 1000n;
        lease.assertHeld();
        appendFileSync(path, `${at} ${lease.token} node${process.pid}-${n}\n`);
        await sleep(isLong ? 10 : 2);
      }
    });
  } catch (error) {
    console.error(error.message);
    await sleep(50);
  }
}
