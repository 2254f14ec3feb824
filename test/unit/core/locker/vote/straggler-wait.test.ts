/** How long an acquire waits for a crashed holder, for distant backends, and for a broken connection. */
import { describe, expect, test } from "vitest";
import { createLocker } from "../../../../../src/index.js";
import { createStage, startedClient, startedStage } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";

test.each([1_000, 10_000, 60_000])(
  "a wait of the default length outlives the crash of a holder with a TTL of %i ms",
  async (ttlMs) => {
    const { stage, ...holder } = await startedStage({ ttlMs });
    const waiter = createLocker({
      maxValidityMs: 60_000,
      backends: stage.memoryBackends,
      system: stage.time.process(),
      ttlMs,
    });
    await stage.wait(holder.locker.acquire("scheduler", { keepAlive: true }));
    const waits = waiter.acquire("scheduler");
    await stage.time.advance(100);
    holder.process.crash();
    expect((await stage.wait(waits)).remainingMs).toBeGreaterThan(0);
  },
);

test("a key is reserved for dead waiters for at most a second and a half", async () => {
  const stage = createStage();
  const [holder, next] = [await startedClient(stage), await startedClient(stage)];
  const lease = await stage.wait(holder.locker.acquire("hot", { ttlMs: 60_000, keepAlive: false }));
  for (let i = 0; i < 50; i++) {
    const dead = stage.client();
    dead.locker.acquire("hot", { waitMs: 3_600_000 }).catch(() => undefined);
    await stage.time.advance(20);
    dead.process.crash();
  }
  await stage.wait(lease.release());
  await stage.time.advance(1_500);
  const startedAt = stage.time.trueMs();
  for (let times = 0; times < 100; times++) {
    const again = await stage.wait(next.locker.acquire("hot", { waitMs: 10_000 }));
    await stage.wait(again.release());
  }
  expect(stage.time.trueMs() - startedAt).toBeLessThan(1_000);
});

describe("a broken connection to a healthy server", () => {
  test("is reopened within the attempt, so that one try is enough", async () => {
    const { stage, locker, links } = await startedStage();
    for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
    const tried = tryWithDetails(locker, "order");
    await stage.time.advance(0.5);
    for (const link of links) {
      link.kill();
      link.revive();
    }
    expect((await stage.wait(tried)).acquired).toBe(true);
  });

  test("is tried once more, and then its server counts as dead", async () => {
    const { stage, locker, links } = await startedStage();
    for (const link of links.slice(1)) link.kill();
    const before = links[1]?.calls.acquire ?? 0;
    const refusal = await stage.wait(tryWithDetails(locker, "order"));
    expect(refusal).toMatchObject({ acquired: false, reason: "no-quorum" });
    expect(links[1]?.calls.acquire).toBe(before + 2);
    await stage.wait(tryWithDetails(locker, "order"));
    expect(links[1]?.calls.acquire).toBe(before + 3);
  });
});

test("an error says so if this process holds the lock itself", async () => {
  const { stage, locker } = await startedStage();
  const nested = locker.withLock("report", () => locker.acquire("report", { waitMs: 300 }));
  const error = await stage.error(nested);
  expect(error).toMatchObject({ code: "LOCK_HELD" });
  expect(error.message).toContain('lock "report" is already held by this process');
  const refusal = await stage.wait(locker.withLock("report", () => tryWithDetails(locker, "report")));
  expect(refusal).toMatchObject({ acquired: false, reason: "held" });
});

test("a backend's fault is reported although a later attempt did not wait for that backend", async () => {
  const { stage, locker, links } = await startedStage();
  links.forEach((link, i) => {
    link.refuse(new Error(`no Redis 7: ${i}`));
    link.setDelay({ toMs: [i, i], backMs: [1, 1] });
  });
  const first = locker.acquire("report", { waitMs: 400 });
  await stage.time.advance(50);
  const error = await stage.error(first);
  expect(error).toMatchObject({ votes: [0, 1, 2].map((i) => ({ error: { detail: `no Redis 7: ${i}` } })) });
});
