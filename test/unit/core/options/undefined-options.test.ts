/**
 * `npm run types` compiles this file with `exactOptionalPropertyTypes`: undefined means "not given" there,
 * too.
 */
import { expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { createLocker, type AcquireOptions, type WithLockOptions } from "../../../../src/index.js";

test("every call and recipe takes undefined for an option that is not given", async () => {
  const nothing: undefined = undefined;
  const wait = { waitMs: nothing, signal: nothing };
  const acquire: AcquireOptions = { ...wait, ttlMs: nothing, keepAlive: nothing, label: nothing };
  const withLock: WithLockOptions = { ...acquire, reentrant: nothing };
  const locker = createLocker({
    backends: [memory({ name: nothing, clock: nothing })],
    ttlMs: nothing,
    quorum: nothing,
    logger: nothing,
    system: nothing,
  });
  const done = (): string => "done";
  await (await locker.acquire("a", acquire)).release();
  const tried = await locker.tryAcquire("a", acquire);
  await tried?.release();
  expect(tried).toBeDefined();
  expect(await locker.withLock("a", withLock, done)).toBe("done");
  expect(await locker.withLock(["a", "b"], withLock, done)).toBe("done");
  expect(await locker.semaphore("s", { permits: 2 }).withPermit(wait, done)).toBe("done");
  expect(await locker.readWriteLock("r").withRead(wait, done)).toBe("done");
  expect(await locker.readWriteLock("r").withWrite(wait, done)).toBe("done");
  for await (const _ of locker.admin.list({ prefix: nothing, limit: nothing })) expect.fail("a lock is left");
  await locker.close({ drainMs: nothing });
});
