/** More calls arrive than a key on distant servers can serve, and each has a signal that times out. */
import { expect, test } from "vitest";
import type { Locker } from "../../../../../src/index.js";
import { createStage, startedClient, type Client, type Stage } from "../stage.js";

const FAR = { toMs: [34, 36], backMs: [34, 36] } as const;
const TIMEOUT_MS = 1_000;

type Call = (locker: Locker, signal: AbortSignal, work: () => Promise<void>) => Promise<unknown>;

const CALLS = {
  "one key": (locker, signal, work) => locker.withLock("a", { signal }, work),
  "two keys": (locker, signal, work) => locker.withLock(["a", "b"], { signal }, work),
  "a write lock": (locker, signal, work) => locker.readWriteLock("a").withWrite({ signal }, work),
} satisfies Record<string, Call>;

// A handover takes two round trips and the work, so one key can serve about six calls a second.
test.each<[keyof typeof CALLS, number, number]>([
  ["one key", 1, 5],
  ["one key", 3, 5],
  ["one key", 30, 4],
  ["two keys", 1, 2],
  ["a write lock", 10, 2],
])("calls for %s on %i hosts get at least %i locks a second", async (kind, hosts, perSecond) => {
  const stage = createStage();
  const clients = await distantClients(stage, hosts);
  let served = 0;
  const work = (): Promise<void> => (served++, stage.time.sleep(20));
  const arriveFor = async (forMs: number): Promise<void> => {
    for (let ms = 0; ms < forMs; ms += 33) {
      const { locker } = clients[Math.floor(stage.time.random() * hosts)] as Client;
      CALLS[kind](locker, timeout(stage, TIMEOUT_MS), work).catch(() => undefined);
      await stage.time.advance(33);
    }
  };

  await arriveFor(3_000);
  served = 0;
  await arriveFor(5_000);
  expect(served / 5).toBeGreaterThanOrEqual(perSecond);
});

test("a job with a longer timeout gets the key among them", async () => {
  const stage = createStage();
  const [{ locker }] = (await distantClients(stage, 1)) as [Client];
  let job: Promise<number> | undefined;
  for (let ms = 0; ms < 8_000; ms += 40) {
    CALLS["one key"](locker, timeout(stage, TIMEOUT_MS), () => stage.time.sleep(20)).catch(() => undefined);
    const calledAt = stage.time.trueMs();
    if (ms === 2_000)
      job = locker.withLock("a", { signal: timeout(stage, 60_000) }, () => stage.time.trueMs() - calledAt);
    await stage.time.advance(40);
  }
  expect(await job).toBeLessThan(2.5 * TIMEOUT_MS);
});

test("a call that nobody else is waiting behind gets the key shortly before its timeout", async () => {
  const stage = createStage();
  const [holder, { locker }] = (await distantClients(stage, 2)) as [Client, Client];
  const lease = await stage.wait(holder.locker.acquire("a"));
  await stage.error(locker.acquire("a", { signal: timeout(stage, TIMEOUT_MS) }));

  void stage.time.sleep(TIMEOUT_MS - 250).then(() => lease.release());
  expect(await stage.wait(locker.acquire("a", { signal: timeout(stage, TIMEOUT_MS) }))).toBeDefined();
});

test("an abort on one key doesn't reorder the waiters for another", async () => {
  const stage = createStage();
  const [holder, { locker }] = (await distantClients(stage, 2)) as [Client, Client];
  const lease = await stage.wait(holder.locker.acquire("a"));
  await stage.wait(holder.locker.acquire("b"));
  await stage.error(locker.acquire("b", { signal: timeout(stage, TIMEOUT_MS) }));

  const served: number[] = [];
  const calls = [0, 1].map(async (call) => {
    await stage.time.sleep(450 * call);
    await locker.withLock("a", { signal: timeout(stage, 60_000) }, () => served.push(call));
  });
  void stage.time.sleep(600).then(() => lease.release());
  await stage.wait(Promise.all(calls));
  expect(served).toEqual([0, 1]);
});

test("one slow holder doesn't keep calls with a signal behind those without one", async () => {
  const stage = createStage();
  const [{ locker }] = (await distantClients(stage, 1)) as [Client];
  const abortedAt: number[] = [];
  const startedAt = stage.time.trueMs();
  const elapsedMs = (): number => stage.time.trueMs() - startedAt;
  // Six loops keep each other waiting for about a second.
  const loop = async (hasSignal: boolean): Promise<void> => {
    while (elapsedMs() < 40_000) {
      const signal = hasSignal ? timeout(stage, 1_600) : undefined;
      await locker
        .withLock("a", { signal }, () => stage.time.sleep(60))
        .catch(() => abortedAt.push(elapsedMs()));
    }
  };
  const slowHolder = stage.time.sleep(2_000).then(() => locker.withLock("a", () => stage.time.sleep(2_000)));
  await stage.wait(Promise.all([slowHolder, ...[true, false, false, true, false, false].map(loop)]));
  expect(abortedAt.length).toBeGreaterThan(0);
  expect(Math.max(...abortedAt)).toBeLessThan(15_000);
});

async function distantClients(stage: Stage, count: number): Promise<readonly Client[]> {
  const clients: Client[] = [];
  for (let i = 0; i < count; i++) {
    const client = await startedClient(stage, { ttlMs: 10_000, waitMs: 10_000, fanOut: "auto" });
    for (const link of client.links) link.setDelay(FAR);
    // The locker learns how far away its backends are.
    for (let locks = 0; locks < 5; locks++) await stage.wait(client.locker.withLock("warm", () => undefined));
    clients.push(client);
  }
  return clients;
}

function timeout(stage: Stage, ms: number): AbortSignal {
  const controller = new AbortController();
  void stage.time.sleep(ms).then(() => controller.abort());
  return controller.signal;
}
