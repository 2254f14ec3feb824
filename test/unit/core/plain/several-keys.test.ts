/** Several keys at once, in virtual time. */
import { describe, expect, test, vi } from "vitest";
import {
  InvalidKeyError,
  InvalidOptionError,
  type LeaseLostError,
  type Locker,
  type MultiLease,
} from "../../../../src/index.js";
import { LIMITS } from "../../../../src/core/options/limits.js";
import { after } from "../../../../src/core/protocol/time.js";
import { createStage, startedClient, startedStage, type Client, type Stage } from "../locker/stage.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

/** How many acquires each link has seen. */
function acquires({ links }: Client): readonly number[] {
  return links.map(({ calls }) => calls.acquire);
}

async function nearbyClient(stage: Stage, oneWayMs = 1): Promise<Client> {
  const client = await startedClient(stage);
  for (const link of client.links)
    link.setDelay({ toMs: [oneWayMs, oneWayMs], backMs: [oneWayMs, oneWayMs] });
  return client;
}

async function isFree(stage: Stage, key: string): Promise<boolean> {
  return (await stage.owners(key)).every((owner) => owner === undefined);
}

describe("several keys", () => {
  test("that are free take one round trip, and have a token each", async () => {
    const { stage, ...client } = await startedStage();
    const { locker, links } = client;
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const before = acquires(client);
    const tookMs = await stage.lasting(locker.withLock(["d", "c"], () => undefined));
    expect(tookMs).toBeLessThan(22);
    expect(acquires(client).map((count, i) => count - (before[i] ?? 0))).toEqual([2, 2, 2]);

    const lease = await stage.wait(locker.acquire(["b", "a", "b"]));
    expect(lease.keys).toEqual(["b", "a"]);
    expect([...lease.tokens.keys()]).toEqual(["b", "a"]);
    expect(await stage.wait(lease.release())).toBe("released");
    const next = await stage.wait(locker.acquire(["a", "b"]));
    for (const [key, token] of next.tokens) expect(token).toBeGreaterThan(lease.tokens.get(key) as number);
  });

  test.each([
    {
      what: "too many",
      keys: Array.from({ length: LIMITS.maxKeys + 1 }, (_, i) => `${i}`),
      error: InvalidOptionError,
    },
    { what: "a key that is no string", keys: ["a", 7 as never], error: InvalidKeyError },
    { what: "an empty key", keys: ["a", ""], error: InvalidKeyError },
  ])("$what: refused, and no backend is asked", async ({ keys, error }) => {
    const { stage, ...client } = await startedStage();
    const before = acquires(client);
    const calls: readonly ((locker: Locker) => Promise<unknown>)[] = [
      (locker) => locker.acquire(keys),
      (locker) => tryWithDetails(locker, keys),
      (locker) => locker.withLock(keys, () => undefined),
    ];
    for (const call of calls) expect(await stage.error(call(client.locker))).toBeInstanceOf(error);
    expect(acquires(client)).toEqual(before);
  });

  test("one that is held: the error names it within waitMs, and the others are free again", async () => {
    const stage = createStage();
    const [other, client] = [await startedClient(stage), await startedClient(stage)];
    await stage.wait(other.locker.acquire("b", { keepAlive: true }));
    const waiting = client.locker.acquire(["c", "b", "a"], { waitMs: 700 });
    expect(await stage.lasting(waiting)).toBeLessThanOrEqual(701);
    expect(await stage.error(waiting)).toMatchObject({ code: "LOCK_HELD", key: "b" });
    await stage.time.advance(50);
    expect([await isFree(stage, "a"), await isFree(stage, "c")]).toEqual([true, true]);
    expect(client.events("acquireFailed")).toHaveLength(1);

    const refusal = await stage.wait(tryWithDetails(client.locker, ["a", "b"]));
    expect(refusal).toMatchObject({ acquired: false, reason: "held", key: "b" });
    await stage.time.advance(50);
    expect(await isFree(stage, "a")).toBe(true);
  });

  test("waits for one longer than the TTL, and leaves the others free meanwhile", async () => {
    const stage = createStage();
    const [other, client] = [await startedClient(stage), await startedClient(stage)];
    const held = await stage.wait(other.locker.acquire("b", { keepAlive: true }));
    const waiting = client.locker.acquire(["a", "b"], { waitMs: 10_000, keepAlive: false });
    await stage.time.advance(5_000);
    expect(await isFree(stage, "a")).toBe(true);
    await stage.wait(held.release());
    const lease = await stage.wait(waiting);
    expect(client.events("lost")).toEqual([]);
    // Without keepAlive it then lasts for the whole TTL, and ends.
    await stage.time.advance(20);
    expect(lease.remainingMs).toBeGreaterThan(950);
    await stage.time.advance(1_100);
    expect(lease.remainingMs).toBe(0);
  });

  test.each([false, true])(
    "an empty list runs the function without a request (reentrant: %s)",
    async (reentrant) => {
      const { stage, ...client } = await startedStage();
      const before = acquires(client);
      const run = (signal?: AbortSignal) =>
        client.locker.withLock([], { reentrant, signal }, (lease) => [
          lease.tokens.size,
          lease.signal.aborted,
        ]);
      expect(await stage.wait(run())).toEqual([0, false]);
      expect(acquires(client)).toEqual(before);

      expect(await stage.error(run(AbortSignal.abort()))).toMatchObject({ code: "ABORTED" });
      await stage.wait(client.locker.close());
      expect(await stage.error(run())).toMatchObject({ code: "CLOSED" });
    },
  );

  test("a list may have 1,000 keys", async () => {
    const { stage, locker } = await startedStage({ n: 1 });
    const keys = Array.from({ length: 1_000 }, (_, i) => `k${i}`);
    expect(await stage.wait(locker.withLock(keys, ({ tokens }) => tokens.size))).toBe(1_000);
  });

  test("a thousand keys take four round trips at most, including their release", async () => {
    const stage = createStage();
    const { locker, links } = await startedClient(stage);
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const keys = Array.from({ length: 1_000 }, (_, i) => `k${i}`);
    expect(await stage.lasting(locker.withLock(keys, () => undefined))).toBeLessThanOrEqual(40);
  });

  test("a call that has waited doesn't lock a free key again while another is still busy", async () => {
    const stage = createStage({ n: 1 });
    const [other, { locker }] = [await nearbyClient(stage), await nearbyClient(stage)];
    for (const [key, ttlMs] of [
      ["a", 100],
      ["b", 1_000],
    ] as const)
      await stage.wait(other.locker.acquire(key, { ttlMs, keepAlive: false }));
    void locker.acquire(["a", "b", "c"]);
    await stage.time.advance(50);
    const before = await stage.session(0).inspect("c");
    await stage.time.advance(500);
    expect((await stage.session(0).inspect("c")).counter).toBe(before.counter);
  });

  describe("behind older calls of the same locker", () => {
    async function behindOlderCalls(): Promise<{ stage: Stage; other: Client; client: Client }> {
      const stage = createStage();
      const [other, client] = [await nearbyClient(stage), await nearbyClient(stage)];
      await stage.wait(other.locker.acquire("x", { keepAlive: true }));
      for (let i = 0; i < 2; i++) void client.locker.acquire(["x", "y"], { waitMs: 60_000 });
      await stage.time.advance(100);
      return { stage, other, client };
    }

    test.each([0, 1, 2])("a call gets its keys although member %i begins to hang", async (i) => {
      const { stage, other, client } = await behindOlderCalls();
      await stage.wait(other.locker.acquire("a", { ttlMs: 300, keepAlive: false }));
      const call = client.locker.acquire(["a", "b"], { waitMs: 5_000 });
      await stage.time.advance(120);
      client.links[i]?.setDelay({ toMs: [60_000, 60_000], backMs: [1, 1] });

      const before = stage.time.trueMs();
      await stage.wait(call);
      expect(stage.time.trueMs() - before).toBeLessThan(700);
    });

    test.each([0, 1, 2])("an orphan on member %i doesn't hide that a key has come free", async (i) => {
      const { stage, other, client } = await behindOlderCalls();
      client.links[i]?.setDelay({ toMs: [0, 0], backMs: [0, 0] });
      await stage.session(i).acquire({ key: "a", owner: "orphan", ttlMs: 10_000, proposal: 1n });
      await stage.wait(other.locker.acquire("a", { ttlMs: 300, keepAlive: false }));

      const before = stage.time.trueMs();
      await stage.wait(client.locker.acquire(["a", "b"], { waitMs: 5_000 }));
      expect(stage.time.trueMs() - before).toBeLessThan(1_000);
    });

    test("older calls don't cost a call its place in a key's queue", async () => {
      const { stage, other, client } = await behindOlderCalls();
      for (let i = 0; i < 20; i++)
        void stage.time
          .sleep(150 * i)
          .then(() => other.locker.withLock("a", { waitMs: 9_000 }, () => stage.time.sleep(200)));
      await stage.time.advance(50);

      const before = stage.time.trueMs();
      await stage.wait(client.locker.acquire(["a", "b"], { waitMs: 5_000 }));
      expect(stage.time.trueMs() - before).toBeLessThan(200);
    });

    test("an abort ends a call at once", async () => {
      const { stage, other, client } = await behindOlderCalls();
      await stage.wait(other.locker.acquire("a"));
      const controller = new AbortController();
      const call = client.locker.acquire(["a", "b"], { signal: controller.signal });
      await stage.time.advance(120);

      const before = stage.time.trueMs();
      controller.abort();
      await expect(stage.wait(call)).rejects.toMatchObject({ code: "ABORTED" });
      expect(stage.time.trueMs() - before).toBeLessThan(5);
    });
  });

  test("one of three rivals with a short wait gets the free keys", async () => {
    const stage = createStage();
    const rivals = [await startedClient(stage), await startedClient(stage), await startedClient(stage)];
    for (const link of rivals.flatMap(({ links }) => links))
      link.setDelay({ toMs: [8, 12], backMs: [8, 12] });
    for (let waitMs = 30; waitMs < 200; waitMs += 2) {
      const keys = ["a", "b", "c"].map((key) => `${key}${waitMs}`);
      await stage.wait(
        Promise.any(
          rivals.map(({ locker }) => locker.acquire(keys, { waitMs, ttlMs: 5_000, keepAlive: false })),
        ),
      );
      await stage.time.advance(1_000);
    }
  });

  test("ends five seconds after its wait if the server hangs between two keys", async () => {
    for (let hangsAtMs = 110; hangsAtMs < 180; hangsAtMs += 10) {
      const stage = createStage({ n: 1 });
      const [other, { locker, links }] = [await nearbyClient(stage), await nearbyClient(stage, 10)];
      void other.locker.withLock("a", () => stage.time.sleep(100));
      void stage.time.sleep(hangsAtMs).then(() => links[0]?.hang());
      expect(
        await stage.lasting(locker.acquire(["a", "b"], { waitMs: 300, ttlMs: 30_000, keepAlive: false })),
      ).toBeLessThan(5_400);
    }
  });

  test("one of two tries in opposite orders wins", async () => {
    const stage = createStage({ n: 1 });
    const [one, other] = [await startedClient(stage), await startedClient(stage)];
    for (const { links } of [one, other]) links[0]?.setDelay({ toMs: [8, 12], backMs: [8, 12] });
    for (let i = 0; i < 30; i++) {
      const keys = [`a${i}`, `b${i}`];
      const leases = await stage.wait(
        Promise.all([one.locker.tryAcquire(keys), other.locker.tryAcquire(keys.toReversed())]),
      );
      expect(leases.filter(Boolean)).toHaveLength(1);
    }
  });

  test("a try holds none once it has failed", async () => {
    const stage = createStage({ n: 1 });
    const { locker } = await nearbyClient(stage);
    await stage.wait(locker.acquire("b"));
    expect(await stage.wait(locker.tryAcquire(["a", "b"]))).toBeUndefined();
    expect(await isFree(stage, "a")).toBe(true);
  });

  test("calls get their turn on keys that are never free at once, and unrelated ones don't wait for each other", async () => {
    const stage = createStage({ n: 1 });
    const [worker, { locker }] = [await nearbyClient(stage), await nearbyClient(stage)];
    const pairs = Array.from({ length: 20 }, (_, i) => [`a${i}`, `b${i}`]);
    const work = (key: string): Promise<void> =>
      worker.locker
        .withLock(key, () => stage.time.sleep(100 + 200 * stage.time.random()))
        .then(() => work(key));
    for (const key of [...pairs, ...pairs].flat()) void work(key);
    await stage.time.advance(500);

    const transfers = pairs.map((keys) => locker.withLock(keys, { waitMs: 2_000 }, () => undefined));
    await stage.wait(Promise.all(transfers));
  });

  test("a call that insists releases its keys again if the missing one stays held", async () => {
    const stage = createStage({ n: 1 });
    const [other, { locker }] = [await nearbyClient(stage), await nearbyClient(stage)];
    const busy = ["b", "c", "d", "e", "f", "g"];
    busy.forEach((key, i) => void other.locker.withLock(key, () => stage.time.sleep(500 * (i + 1))));
    await stage.wait(other.locker.acquire("z", { keepAlive: true }));
    void locker.acquire(["a", ...busy, "z"], { waitMs: 60_000 });

    const freeAfter = async (ms: number): Promise<boolean[]> => {
      await stage.time.advance(ms);
      return [await isFree(stage, "a"), await isFree(stage, "b")];
    };
    expect(await freeAfter(3_500)).toEqual([false, false]);
    expect(await freeAfter(5_000)).toEqual([true, true]);
  });

  test.each([
    { freedAtMs: 1_500, keeps: false },
    { freedAtMs: 2_300, keeps: true },
  ])(
    "a call for five keys only keeps some after two thirds of its wait: %j",
    async ({ freedAtMs, keeps }) => {
      const stage = createStage({ n: 1 });
      const [other, { locker }] = [await nearbyClient(stage), await nearbyClient(stage)];
      void other.locker.withLock("a", () => stage.time.sleep(freedAtMs));
      await stage.wait(other.locker.acquire("e", { keepAlive: true }));
      void locker.acquire(["a", "b", "c", "d", "e"], { waitMs: 3_000 });

      await stage.time.advance(freedAtMs + 300);
      expect(await isFree(stage, "a")).toBe(!keeps);
    },
  );

  test("doesn't go on beyond its wait because its keys become free one after the other", async () => {
    const stage = createStage({ n: 1 });
    const [other, { locker }] = [await nearbyClient(stage), await nearbyClient(stage, 10)];
    const keys = Array.from({ length: 100 }, (_, i) => `k${100 + i}`);
    keys.forEach((key, i) => void other.locker.withLock(key, () => stage.time.sleep(100 + 15 * i)));
    expect(await stage.lasting(locker.acquire(keys, { waitMs: 500 }))).toBeLessThan(900);
  });

  test("doesn't start its function if an event listener has stalled the process for too long", async () => {
    const { stage, locker, process } = await startedStage();
    const later = after(process.now(), 5_000);
    locker.on("acquired", () => void vi.spyOn(process, "nowIncludingSuspend").mockReturnValue(later));
    const job = vi.fn();
    expect(await stage.error(locker.withLock(["a", "b"], job))).toMatchObject({ code: "LEASE_LOST" });
    expect(job).not.toHaveBeenCalled();
  });

  test.each([
    { end: "abort", when: "while it asks", atMs: 7 },
    { end: "abort", when: "while it waits", atMs: 500 },
    { end: "close", when: "while it asks", atMs: 7 },
    { end: "close", when: "while it waits", atMs: 500 },
  ])("nothing is left after the $end $when", async ({ end, atMs }) => {
    const stage = createStage();
    const [other, client] = [await startedClient(stage), await startedClient(stage)];
    for (const link of client.links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    await stage.wait(other.locker.acquire("c", { keepAlive: true }));
    const stop = new AbortController();
    const waiting = client.locker.acquire(["a", "b", "c"], {
      waitMs: 20_000,
      ttlMs: 30_000,
      keepAlive: false,
      signal: stop.signal,
    });
    waiting.catch(() => undefined);
    await stage.time.advance(atMs);
    if (end === "abort") stop.abort();
    else await stage.wait(client.locker.close());
    expect(await stage.error(waiting)).toMatchObject({ code: end === "abort" ? "ABORTED" : "CLOSED" });
    await stage.time.advance(1_000);
    expect([await isFree(stage, "a"), await isFree(stage, "b")]).toEqual([true, true]);
  });

  test("opposite orders never block each other", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const stage = createStage({ seed });
      const clients = [await startedClient(stage), await startedClient(stage)];
      for (const { links } of clients)
        for (const link of links) link.setDelay({ toMs: [1, 9], backMs: [1, 9] });
      const inside = new Set<string>();
      const use = async ({ locker }: Client, keys: readonly string[]): Promise<void> => {
        for (let round = 0; round < 5; round++) {
          await locker.withLock(keys, { waitMs: 5_000 }, async () => {
            for (const key of keys) expect(inside.has(key)).toBe(false);
            for (const key of keys) inside.add(key);
            await stage.time.sleep(5);
            for (const key of keys) inside.delete(key);
          });
        }
      };
      await stage.wait(
        Promise.all(clients.map((client, i) => use(client, i === 0 ? ["a", "b"] : ["b", "a"]))),
      );
    }
  });

  test("one of several calls that do not wait wins nearly always, although each wins a part at first", async () => {
    let unused = 0;
    for (let seed = 1; seed <= 100; seed++) {
      const stage = createStage({ seed });
      const clients = [await startedClient(stage), await startedClient(stage), await startedClient(stage)];
      for (const { links } of clients)
        for (const link of links) link.setDelay({ toMs: [1, 5], backMs: [1, 5] });
      const answers = await stage.wait(
        Promise.all(clients.map(({ locker }) => tryWithDetails(locker, ["a", "b", "c"]))),
      );
      const winners = answers.filter(({ acquired }) => acquired).length;
      expect(winners, `seed ${seed}`).toBeLessThanOrEqual(1);
      if (winners === 0) unused++;
    }
    expect(unused).toBeLessThanOrEqual(2);
  });
});

describe("a lease of several keys", () => {
  async function held(): Promise<{ stage: Stage; client: Client; lease: MultiLease }> {
    const { stage, ...client } = await startedStage();
    return { stage, client, lease: await stage.wait(client.locker.acquire(["a", "b"], { keepAlive: true })) };
  }

  test("ends with the first of them", async () => {
    const { stage, client, lease } = await held();
    expect(lease.signal.aborted).toBe(false);
    await stage.wait(client.locker.admin.forceRelease("b"));
    await stage.time.advance(600);
    expect(lease.signal.aborted).toBe(true);
    expect((lease.signal.reason as LeaseLostError).key).toBe("b");
    expect(lease.remainingMs).toBe(0);
    expect(() => lease.assertHeld()).toThrow(/lease on "b"/);
    expect(await stage.wait(lease.release())).toBe("not-owner");
    expect(await isFree(stage, "a")).toBe(true);
  });

  test("is extended as a whole", async () => {
    const { stage, lease } = await held();
    expect(await stage.wait(lease.extend({ ttlMs: 20_000 }))).toBeGreaterThan(19_000);
    expect(lease.remainingMs).toBeGreaterThan(19_000);
    expect(lease.toJSON().leases).toMatchObject([
      { key: "a", state: "held" },
      { key: "b", state: "held" },
    ]);
  });

  test("that no server answers for has an unknown release", async () => {
    const { stage, client, lease } = await held();
    for (const link of client.links) link.kill();
    expect(await stage.wait(lease.release())).toBe("unknown");
  });

  test("that was lost fails its withLock, with the result of the job", async () => {
    const { stage, client } = await held();
    const job = client.locker.withLock(["c", "d"], async () => {
      await client.locker.admin.forceRelease("d");
      await stage.time.sleep(2_000);
      return "done";
    });
    expect(await stage.error(job)).toMatchObject({ code: "LEASE_LOST", key: "d", result: "done" });
  });

  test("that was lost fails its withLock also if the job then releases it", async () => {
    const { stage, client } = await held();
    const job = client.locker.withLock(["c", "d"], async (lease) => {
      await client.locker.admin.forceRelease("d");
      await stage.time.sleep(2_000);
      await lease.release();
    });
    expect(await stage.error(job)).toMatchObject({ code: "LEASE_LOST", key: "d" });
  });
});

test("assertHeld rejects a negative time, as it does for one key", async () => {
  const { stage, locker } = await startedStage();
  const lease = await stage.wait(locker.acquire(["a", "b"]));
  expect(() => lease.assertHeld(-1)).toThrow("a non-negative number");
});
