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
