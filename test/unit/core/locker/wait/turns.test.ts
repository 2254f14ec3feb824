/** Nobody starves, and waiting is cheap, with or without a wait queue. */
import { once } from "node:events";
import { describe, expect, test } from "vitest";
import type { Locker } from "../../../../../src/index.js";
import { createStage, type Client, type Stage } from "../stage.js";

type Lock = (locker: Locker, job: () => unknown) => Promise<unknown>;

const withLock: Lock = (locker, job) => locker.withLock("k", job);
const LOCKS: Readonly<Record<string, Lock>> = {
  "a lock": withLock,
  "a lock whose release it doesn't await": async (locker, job) => {
    const lease = await locker.acquire("k", { keepAlive: true });
    await job();
    void lease.release();
  },
  "a permit": (locker, job) => locker.semaphore("k", { permits: 1 }).withPermit(job),
};

async function host(stage: Stage): Promise<Client> {
  const client = stage.client({ ttlMs: 10_000, waitMs: 40_000 });
  await stage.wait(client.locker.withLock("warm-up", () => undefined));
  return client;
}

/** Ends when the test stops advancing the time. */
async function loop(turn: () => Promise<unknown>): Promise<never> {
  for (;;) await turn();
}

async function pollsPerSecond(stage: Stage, { links }: Client): Promise<number> {
  const total = (): number => links.reduce((sum, { calls }) => sum + calls.acquire, 0);
  const before = total();
  await stage.wait(stage.time.sleep(30_000));
  expect(total(), "it polls").toBeGreaterThan(before);
  return (total() - before) / 30 / links.length;
}

describe.for([
  { name: "one backend without a wait queue", n: 1, polled: [0] },
  { name: "three backends, of which only one has a wait queue", n: 3, polled: [1, 2] },
])("on $name", (setup) => {
  test.for(Object.entries(LOCKS))(
    "a host that takes %s in a loop lets another have a turn",
    async ([, lock]) => {
      const stage = createStage(setup);
      const [busy, other] = [await host(stage), await host(stage)];
      void loop(() => lock(busy.locker, () => stage.time.sleep(300)));
      for (let i = 0; i < 5; i++) {
        await stage.wait(stage.time.sleep(5_000));
        expect(await stage.lasting(lock(other.locker, () => undefined))).toBeLessThan(20_000);
      }
    },
  );

  test.for([6_000, 12_000, 30_000])(
    "a waiter that has slowed down gets its turn after one hold of %i ms",
    async (holdMs) => {
      const stage = createStage(setup);
      const [busy, other] = [await host(stage), await host(stage)];
      void loop(() => withLock(busy.locker, () => stage.time.sleep(holdMs)));
      for (let i = 0; i < 5; i++) {
        await stage.wait(stage.time.sleep(2_000));
        expect(await stage.lasting(withLock(other.locker, () => undefined))).toBeLessThan(holdMs);
      }
    },
  );

  test("a long wait for one holder costs at most 1.5 polls per second", async () => {
    const stage = createStage(setup);
    const [holder, waiter] = [await host(stage), await host(stage)];
    await stage.wait(holder.locker.acquire("k", { keepAlive: true }));
    void waiter.locker.acquire("k", { waitMs: 600_000 });
    await stage.wait(stage.time.sleep(20_000));
    expect(await pollsPerSecond(stage, waiter)).toBeLessThanOrEqual(1.5);
  });

  test("an idle candidate sends at most 1.5 polls per second, and replaces a departing leader within a second", async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const stage = createStage({ ...setup, seed });
      const [leader, candidate] = [await host(stage), await host(stage)];
      const shutdown = new AbortController();
      void leader.locker.runAsLeader("k", { signal: shutdown.signal }, ({ signal }) => once(signal, "abort"));
      await stage.wait(stage.time.sleep(100));
      const hasLed = candidate.locker.runAsLeader("k", {}, (lease) => lease.release());
      await stage.wait(stage.time.sleep(2_000));
      expect(await pollsPerSecond(stage, candidate)).toBeLessThanOrEqual(1.5);

      shutdown.abort();
      expect(await stage.lasting(hasLed)).toBeLessThan(1_000);
    }
  });

  test("an idle candidate replaces a dead leader as soon as its lock expires", async () => {
    const stage = createStage(setup);
    const [leader, candidate] = [await host(stage), await host(stage)];
    await stage.wait(leader.locker.acquire("k", { ttlMs: 10_000, keepAlive: false }));
    expect(
      await stage.lasting(candidate.locker.runAsLeader("k", {}, (lease) => lease.release())),
    ).toBeLessThan(10_050);
  });
});

test.for([
  { polled: [], lostMs: 0 },
  { polled: [0], lostMs: 0 },
  { polled: [0, 1], lostMs: 450 },
])(
  "ten seconds of locking alone lose $lostMs ms if backends $polled of three have no wait queue",
  async ({ polled, lostMs }) => {
    const stage = createStage({ polled });
    const { locker } = await host(stage);
    let tookMs = 0;
    for (let i = 0; i < 100; i++)
      tookMs += await stage.lasting(withLock(locker, () => stage.time.sleep(101)));
    expect(tookMs - 10_100).toBeCloseTo(lostMs, -2);
  },
);

test(
  "with more hosts than the wait queue holds, nobody waits much longer than the others",
  { tags: ["nightly"] },
  async () => {
    const stage = createStage({ n: 1 });
    const hosts: Client[] = [];
    while (hosts.length < 100) hosts.push(await host(stage));
    const waitsMs: number[] = [];
    const until = stage.time.trueMs() + 10_000;
    const takeTurns = async ({ locker }: Client): Promise<void> => {
      for (let askedAt = stage.time.trueMs(); askedAt < until; askedAt = stage.time.trueMs()) {
        await withLock(locker, () => stage.time.sleep(20));
        waitsMs.push(stage.time.trueMs() - askedAt);
      }
    };
    await stage.wait(Promise.all(hosts.map(takeTurns)));
    const medianMs = waitsMs.toSorted((a, b) => a - b)[waitsMs.length >> 1] ?? 0;
    expect(Math.max(...waitsMs) / medianMs).toBeLessThanOrEqual(2.5);
  },
);

test.for([
  [1, 120],
  [3, 120],
  [1, 600],
  [3, 600],
] as const)(
  "on %i servers, a host that is %i ms away gets its turns between two near ones",
  async ([n, roundTripMs]) => {
    const stage = createStage({ n });
    const [near, alsoNear, far] = [await host(stage), await host(stage), await host(stage)];
    for (const link of far.links)
      link.setDelay({ toMs: [roundTripMs / 2, roundTripMs / 2], backMs: [roundTripMs / 2, roundTripMs / 2] });
    for (const { locker } of [near, alsoNear]) void loop(() => withLock(locker, () => stage.time.sleep(50)));
    await stage.time.advance(500);

    for (let turn = 0; turn < 5; turn++)
      expect(await stage.lasting(withLock(far.locker, () => undefined))).toBeLessThan(6 * roundTripMs + 200);
    expect(far.events("acquireFailed")).toEqual([]);
  },
);
