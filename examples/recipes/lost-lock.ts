import assert from "node:assert/strict";
import { createLocker, isLockLost } from "quorum-lock";
import { memoryGuard } from "quorum-lock/guard/memory";
import { memory } from "quorum-lock/memory";
import { loseLease } from "quorum-lock/testing";

const locker = createLocker({ backends: [memory()] });
const guard = memoryGuard();
const paid: string[] = [];

const payout = locker.withLock("payout", async (lease) => {
  for (const name of ["Ada", "Ben"]) {
    guard.check(lease);
    paid.push(name);
    await loseLease(lease); // in your test, call this from a stub of the payment API
  }
});

await assert.rejects(payout, isLockLost);
assert.deepEqual(paid, ["Ada"]);
await locker.close();
