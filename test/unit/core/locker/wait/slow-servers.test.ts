/**
 * How long calls and leases wait for a slow server. The worlds of `simulation/slowdowns.slow.test.ts` add
 * load.
 */
import { describe, expect, test } from "vitest";
import { createStage, startedClient, type ClientOptions } from "../stage.js";

async function slowStage({
  n = 1,
  durable = true,
  ...options
}: ClientOptions & { n?: number; durable?: boolean } = {}) {
  const stage = createStage({ n });
  for (const memory of stage.memoryBackends) {
    Object.assign(memory, { capabilities: { ...memory.capabilities, durable } });
  }
  const client = await startedClient(stage, { ttlMs: undefined, waitMs: undefined, ...options });
  const delayReplies = (ms: number): void => {
    for (const link of client.links) link.setDelay({ toMs: [0, 0], backMs: [ms, ms] });
  };
  return { stage, delayReplies, ...client };
}

test.each([
  { n: 1, durable: true, ttlMs: 30_000 },
  { n: 1, durable: false, ttlMs: 10_000 },
  { n: 3, durable: true, ttlMs: 10_000 },
])("the default TTL is $ttlMs ms with $n servers (durable: $durable)", async ({ ttlMs, ...servers }) => {
  const { stage, locker } = await slowStage(servers);
  const lease = await stage.wait(locker.acquire("key"));
  expect(lease.remainingMs / ttlMs).toBeCloseTo(1, 1);
});

describe("a grant", () => {
  test.each([
    { n: 1, durable: true, tookMs: 14_000, wins: true },
    { n: 1, durable: true, tookMs: 16_000, wins: false },
    { n: 1, durable: false, tookMs: 2_100, wins: false },
    { n: 3, durable: true, tookMs: 2_100, wins: false },
  ])(
    "that takes $tookMs ms on $n servers (durable: $durable) wins: $wins",
    async ({ tookMs, wins, ...servers }) => {
      const { stage, locker, delayReplies } = await slowStage({ ...servers, ttlMs: 30_000 });
      delayReplies(tookMs);
      const [outcome] = await stage.wait(Promise.allSettled([locker.acquire("key")]));
      expect(outcome.status).toBe(wins ? "fulfilled" : "rejected");
    },
  );

  test("that comes late leaves most of a lease that nobody renews", async () => {
    const { stage, locker, delayReplies } = await slowStage();
    delayReplies(8_000);
    const acquired = locker.acquire("key", { ttlMs: 30_000, keepAlive: false });
    await stage.time.advance(1);
    delayReplies(0);
    expect((await stage.wait(acquired)).remainingMs).toBeGreaterThan(24_000);
  });
});

describe("a renewal on one durable server", () => {
  test("is reported as at risk at the usual deadline, and still counts afterwards", async () => {
    const { stage, locker, links, events } = await slowStage();
    const [link = expect.fail()] = links;
    await stage.wait(locker.acquire("key"));
    link.hang();
    await stage.time.advance(16_000);
    expect(events("atRisk")).toHaveLength(1);

    link.resume();
    await stage.time.advance(1);
    expect([events("extended").length, link.calls.extend]).toEqual([1, 1]);
  });
});

test("a try gets its lock although its process was blocked for longer than a vote counts", async () => {
  const { stage, locker, delayReplies, process } = await slowStage();
  delayReplies(3_500);
  const acquired = locker.tryAcquire("key");
  await stage.time.advance(1);
  delayReplies(0);
  process.stall(3_000);
  expect(await stage.wait(acquired)).not.toBeUndefined();
});

test("a query doesn't time out while its server answers other requests", async () => {
  const { stage, locker, delayReplies, events } = await slowStage();
  delayReplies(8_000);
  const inspected = locker.admin.inspect("key");
  await stage.time.advance(1);
  delayReplies(0);
  for (let i = 0; i < 20; i++) {
    await stage.wait(locker.withLock("other", () => undefined));
    await stage.time.advance(500);
  }
  await stage.wait(inspected);
  expect(events("backendError")).toEqual([]);
});

test("a forced release that has failed isn't sent later, when it would free the next holder's lock", async () => {
  const { stage, locker, links } = await slowStage();
  const [link = expect.fail()] = links;
  const next = stage.client({ ttlMs: 60_000 }).locker;
  link.hang();
  await stage.error(locker.admin.forceRelease("key"));

  await stage.wait(next.acquire("key"));
  link.resume();
  await stage.time.advance(1_000);
  expect(await stage.owners("key")).not.toEqual([undefined]);
});
