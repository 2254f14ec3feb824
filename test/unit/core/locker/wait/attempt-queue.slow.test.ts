/** More concurrent calls than the backends can answer within one deadline. */
import { describe, expect, test } from "vitest";
import { USUAL_LIMIT } from "../../../../../src/core/tuning/constants.js";
import { AttemptQueue } from "../../../../../src/core/locker/wait/attempt-queue.js";
import { createStage, startedClient, type Client } from "../stage.js";

const CALLS = 4 * USUAL_LIMIT;
const TTL_MS = 10_000;

/** Each attempt takes 1.2 s of its 2 s, so four waves take longer than a deadline. */
async function slowStage(roundTripMs = 1_200) {
  const stage = createStage({ n: 1 });
  const client = await startedClient(stage, { ttlMs: TTL_MS });
  client.links[0]?.setDelay({ toMs: [roundTripMs, roundTripMs], backMs: [0, 0] });
  return { stage, client };
}

function burst({ locker }: Client, waitMs: number) {
  return Array.from({ length: CALLS }, (_, i) => locker.acquire(`key-${i}`, { waitMs }));
}

describe("a burst of calls", () => {
  test.each([0, 20_000])(
    "gets its locks, each with one attempt and a fresh lease (waitMs: %i)",
    async (waitMs) => {
      const { stage, client } = await slowStage();
      const remaining = await stage.wait(
        Promise.all(burst(client, waitMs).map(async (call) => (await call).remainingMs)),
      );

      expect(Math.min(...remaining)).toBeGreaterThan(TTL_MS - 1_500);
      const acquired = client.events("acquired").slice(-CALLS);
      expect(acquired.map(({ attempts }) => attempts)).toEqual(remaining.map(() => 1));
      expect(client.events("backendError")).toEqual([]);
    },
  );

  test("is served in order while no call has waited for half a second", async () => {
    const { stage, client } = await slowStage(80);
    await stage.wait(Promise.all(burst(client, 0)));
    const keys = client.events("acquired").map(({ key }) => key);
    expect(keys).toEqual(Array.from({ length: CALLS }, (_, i) => `key-${i}`));
  });

  test("sheds a call that has had no slot by its deadline, and says so", async () => {
    const { stage, client } = await slowStage();
    await stage.wait(client.locker.acquire("warm"));
    const first = burst(client, 0);
    const last = client.locker.acquire("last", { waitMs: 1_500 });
    const ahead = Promise.allSettled([...first, ...burst(client, 0)]);

    expect(await stage.lasting(last)).toBeLessThanOrEqual(2_500);
    const error = await stage.error(last);
    expect(error).toMatchObject({ code: "NO_QUORUM", attempts: 0, votes: [{ vote: "not-asked" }] });
    expect(error.message).toMatch(/requesting more locks than the backends can serve/);
    expect(client.events("acquireFailed").at(-1)).toMatchObject({ key: "last", reason: "no-quorum" });
    await stage.wait(ahead);
  });

  test("lets an abort end a queued call at once, and loses no slot to it", async () => {
    // This is too quick to lower the limit.
    const { stage, client } = await slowStage(80);
    const controller = new AbortController();
    const aborted = Array.from({ length: CALLS }, (_, i) =>
      client.locker.acquire(`aborted-${i}`, { waitMs: 0, signal: controller.signal }),
    );
    await stage.time.advance(10);
    controller.abort();
    // The first calls are in flight, and wait briefly for their releases.
    const all = Promise.allSettled(aborted);
    expect(await stage.lasting(Promise.allSettled(aborted.slice(-1)))).toBe(0);
    expect(await stage.lasting(all)).toBeLessThanOrEqual(100);

    await stage.time.advance(5_000);
    expect(await stage.lasting(Promise.all(burst(client, 0)))).toBeLessThan(4 * 80 + 10);
  });

  test("is not followed by a pause if its replies were late only because the process was blocked", async () => {
    const { stage, client } = await slowStage(10);
    const calls = Promise.all(["a", "b", "c"].map((key) => client.locker.acquire(key)));
    await stage.time.advance(1);
    client.process.stall(1_900);
    await stage.wait(calls);

    expect(await stage.lasting(client.locker.acquire("next"))).toBeLessThan(100);
  });

  test.each([
    { quietly: "without calls", everyMs: Infinity },
    { quietly: "with one call at a time", everyMs: 600 },
    { quietly: "with calls that always overlap", everyMs: 200 },
  ])("is served at once after a stall and some quiet seconds $quietly", async ({ everyMs }) => {
    const { stage, client } = await slowStage(300);
    const lock = (key: string) => client.locker.acquire(key, { waitMs: 1_000 }).catch(() => undefined);
    await stage.wait(lock("warm"));
    const stalled = lock("stalled");
    await stage.time.advance(20);
    client.process.stall(1_750);
    await stage.wait(stalled);

    for (let ms = 0; ms < 10_000; ms += everyMs) {
      if (everyMs < Infinity) void lock(`quiet-${ms}`);
      await stage.time.advance(Math.min(everyMs, 10_000));
    }
    const calls = Array.from({ length: 100 }, (_, i) => lock(`key-${i}`));
    expect(await stage.lasting(Promise.all(calls))).toBeLessThan(2 * 300);
  });

  test("retries at a bounded rate while the backend refuses connections, and succeeds when it returns", async () => {
    const { stage, client } = await slowStage(0);
    const [link = expect.fail()] = client.links;
    link.kill();
    const calls = Array.from({ length: 2_000 }, (_, i) =>
      client.locker.acquire(`key-${i}`, { waitMs: 20_000 }),
    );
    await stage.time.advance(1_000);

    const before = link.calls.acquire;
    await stage.time.advance(1_000);
    expect(link.calls.acquire - before).toBeGreaterThan(0);
    expect(link.calls.acquire - before).toBeLessThan(3_000);

    link.revive();
    expect(await stage.lasting(Promise.all(calls))).toBeLessThan(1_500);
  });

  test("fails after five seconds if the backend hangs", async () => {
    const { stage, client } = await slowStage();
    client.links[0]?.hang();
    const calls = [...burst(client, 0), ...burst(client, 0)];
    expect(await stage.lasting(Promise.allSettled(calls))).toBeLessThanOrEqual(5_101);
    expect(await stage.error(calls.at(-1) as Promise<unknown>)).toMatchObject({ code: "NO_QUORUM" });
  });
});

describe("a steady stream of calls", () => {
  const SECONDS = 8;

  /** The share of the calls in the second half that get their lock, and the backend's errors. */
  async function stream({
    perSecond,
    roundTripMs,
  }: {
    readonly perSecond: number;
    readonly roundTripMs: number;
  }) {
    const { stage, client } = await slowStage(roundTripMs);
    const calls: Promise<boolean>[] = [];
    for (let tick = 0; tick < 10 * SECONDS; tick++) {
      for (let i = 0; i < perSecond / 10; i++) {
        calls.push(
          client.locker.acquire(`${tick} ${i}`, { waitMs: 4_000 }).then(
            () => true,
            () => false,
          ),
        );
      }
      await stage.time.advance(100);
    }
    const late = (await stage.wait(Promise.all(calls))).slice(calls.length / 2);
    return { granted: late.filter(Boolean).length / late.length, errors: client.events("backendError") };
  }

  test("is not capped by the distance to a backend that keeps up", async () => {
    expect(await stream({ perSecond: 900, roundTripMs: 400 })).toEqual({ granted: 1, errors: [] });
  });

  test("still gets as many locks as the limit allows if it is too fast, and blames no backend", async () => {
    const { granted, errors } = await stream({ perSecond: 400, roundTripMs: 1_000 });
    expect(granted).toBeGreaterThan((0.9 * USUAL_LIMIT) / 400);
    expect(errors).toEqual([]);
  });
});

test("an extension on a slow backend gives up as soon as a confirmation would be too late to count", async () => {
  const { stage, client } = await slowStage(1_800);
  const lease = await stage.wait(client.locker.acquire("k", { keepAlive: false }));
  client.links[0]?.hang();
  expect(await stage.lasting(Promise.allSettled([lease.extend()]))).toBeLessThan(2_100);
});

test("calls that don't wait learn of an outage that follows an overload", async () => {
  const { stage, client } = await slowStage(3_000);
  const tryAll = (count: number) =>
    Promise.allSettled(Array.from({ length: count }, (_, i) => client.locker.tryAcquire(`key-${i}`)));
  for (let i = 0; i < 4; i++) await stage.wait(tryAll(1));

  client.links[0]?.hang();
  expect(await stage.lasting(tryAll(100))).toBeLessThan(45_000);
});

describe("while callers with a signal overload the queue", () => {
  /**
   * Makes twice as many calls as the limit allows, for a number of seconds. Resolves to the locks of the last
   * second.
   */
  async function handlers({ stage, client }: Awaited<ReturnType<typeof slowStage>>, seconds: number) {
    for (let tick = 0; tick < 10 * seconds; tick++) {
      const controller = new AbortController();
      void stage.time.sleep(2_000).then(() => controller.abort());
      for (let i = 0; i < 25; i++) {
        const options = { waitMs: 1_000, keepAlive: false, signal: controller.signal };
        client.locker.acquire(`${stage.time.trueMs()} ${i}`, options).catch(() => undefined);
      }
      await stage.time.advance(100);
    }
    return client.heard.filter(({ name, atMs }) => name === "acquired" && atMs > stage.time.trueMs() - 1_000);
  }

  test("the newest get their locks, and calls with a long wait get their turn", async () => {
    const world = await slowStage(1_000);
    expect((await handlers(world, 6)).length).toBeGreaterThan(0.8 * USUAL_LIMIT);

    let served = 0;
    const { signal } = new AbortController();
    for (let i = 0; i < 20; i++)
      void world.client.locker.acquire(`job-${i}`, { waitMs: 60_000, signal }).then(() => served++);
    await handlers(world, 5);
    expect(served).toBe(20);
  });
});

test("an abort adds only one release to a backlog", async () => {
  const { stage, client } = await slowStage();
  const [link = expect.fail()] = client.links;
  await stage.wait(client.locker.acquire("slow"));
  const before = link.calls.release;

  const controller = new AbortController();
  void stage.time.sleep(500).then(() => controller.abort());
  await stage.error(client.locker.acquire("key", { signal: controller.signal }));
  await stage.time.advance(5_000);
  expect(link.calls.release - before).toBe(1);
  expect(await stage.owners("key")).toEqual([undefined]);
});

test("a waiter that never gets a slot sends nothing", async () => {
  const { stage, client } = await slowStage(10);
  const [link = expect.fail()] = client.links;
  // After a busy key, calls take a ticket before their first attempt.
  await stage.wait((await startedClient(stage)).locker.acquire("busy"));
  await stage.error(client.locker.acquire("busy", { waitMs: 100 }));
  link.hang();
  void Promise.allSettled(burst(client, 0));
  await stage.time.advance(10);
  const before = { ...link.calls };

  const controller = new AbortController();
  void stage.time.sleep(10).then(() => controller.abort());
  await stage.error(client.locker.acquire("key", { waitMs: 5_000, signal: controller.signal }));
  await stage.time.advance(10);
  expect(link.calls).toEqual(before);
});

test("a pause between two attempts in an overload is no quiet time", async () => {
  const { time } = createStage();
  const system = time.process();
  const queue = new AttemptQueue(system, {
    quorumDelay: () => ({ delayMs: 4_000, queueMs: 4_000 }),
    quorumLatencyMs: () => 4_000,
    isQuorumSilent: () => false,
  });
  // The first attempt lowers the limit to one, and the second far enough for the longest pause.
  for (let i = 0; i < 2; i++) {
    queue.tryEnter();
    const leave = queue.start(system.now(), 10_000);
    await time.advance(4_000);
    leave();
  }

  await time.advance(6_000);
  expect([queue.tryEnter(), queue.tryEnter()]).toEqual([true, false]);
  queue.stop();
});
