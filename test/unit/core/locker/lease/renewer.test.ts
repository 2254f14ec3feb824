import { describe, expect, test } from "vitest";
import type { LeaseLostError } from "../../../../../src/index.js";
import { startedClient, startedStage } from "../stage.js";

describe("automatic renewal", () => {
  test("stops at release, and leaves nothing running", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { keepAlive: true }));
    await stage.time.advance(3_000);
    await stage.wait(lease.release());
    const extended = links[0]?.calls.extend;
    expect(await stage.atRest()).toBe(true);
    expect(links[0]?.calls.extend).toBe(extended);
  });

  test("stops when the lease is lost", async () => {
    const { stage, locker, links, events } = await startedStage();
    await stage.wait(locker.acquire("key", { keepAlive: true }));
    for (const link of links) link.hang();
    await stage.time.advance(3_000);
    expect(events("lost")).toMatchObject([{ reason: "expired" }]);
    expect(await stage.atRest()).toBe(true);
  });

  test("is off in an acquire that has its own ttlMs", async () => {
    const { stage, locker, links } = await startedStage();
    await stage.wait(locker.acquire("key", { ttlMs: 1_000, keepAlive: false }));
    await stage.time.advance(3_000);
    expect(links[0]?.calls.extend).toBe(0);
  });
});

describe("withLock", () => {
  test("returns the job's result, keeps the lease meanwhile, and releases it", async () => {
    const { stage, locker } = await startedStage();
    const result = locker.withLock("key", { ttlMs: 500 }, async (lease) => {
      await stage.time.sleep(5_000);
      lease.assertHeld();
      return 42;
    });
    expect(await stage.wait(result)).toBe(42);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("rejects with LEASE_LOST, which carries the result, when the lease was lost meanwhile", async () => {
    const { stage, locker, links } = await startedStage();
    let doneAt = 0;
    const result = locker.withLock("key", async () => {
      for (const link of links) link.hang();
      await stage.time.sleep(4_000);
      doneAt = stage.time.trueMs();
      return { rows: 3 };
    });
    const error = (await stage.error(result)) as LeaseLostError;
    expect(error).toMatchObject({ code: "LEASE_LOST", reason: "expired", result: { rows: 3 } });
    expect(stage.time.trueMs()).toBeGreaterThanOrEqual(doneAt);
  });

  test("sees a loss that no timer noticed yet", async () => {
    const { stage, locker, process } = await startedStage();
    const result = locker.withLock("key", async () => {
      process.suspend(30_000);
      await stage.time.sleep(30_000);
      return 1;
    });
    expect(await stage.error(result)).toMatchObject({ code: "LEASE_LOST", result: 1 });
  });

  test("keeps a job's error even when the lease was lost too", async () => {
    const { stage, locker } = await startedStage();
    const mine = new Error("mine");
    const result = locker.withLock("key", { keepAlive: false }, async () => {
      await stage.time.sleep(5_000);
      throw mine;
    });
    expect(await stage.error(result)).toBe(mine);
  });

  test("returns the result of a job that released the lease itself", async () => {
    const { stage, locker } = await startedStage();
    const result = locker.withLock("key", async (lease) => {
      await lease.release();
      return "early";
    });
    expect(await stage.wait(result)).toBe("early");
  });

  test("does not run the job if the lock is unavailable", async () => {
    const { stage, ...holder } = await startedStage();
    await stage.wait(holder.locker.acquire("key"));
    const { locker } = await startedClient(stage);
    let ran = false;
    const result = locker.withLock("key", { waitMs: 100 }, () => {
      ran = true;
    });
    expect((await stage.error(result)).code).toBe("LOCK_HELD");
    expect(ran).toBe(false);
  });
});

test("a locker with over a thousand leases still finds them, and doesn't extend them all at once", async () => {
  const { stage, locker, links } = await startedStage({ ttlMs: 60_000 });
  await stage.wait(Promise.all(Array.from({ length: 1_001 }, (_, i) => locker.acquire(`key-${i}`))));

  expect((await stage.error(locker.acquire("key-0", { waitMs: 0 }))).message).toMatch(/token/);
  const semaphore = locker.semaphore("pool", { permits: 2 });
  const permits = [await stage.wait(semaphore.acquire()), await stage.wait(semaphore.acquire())];
  expect(permits.map(({ permit }) => permit).sort()).toEqual([1, 2]);

  for (const backend of stage.memoryBackends) backend.restart("lost");
  await stage.time.advance(8_000);
  expect(links[0]?.calls.extend).toBeLessThan(100);
});
