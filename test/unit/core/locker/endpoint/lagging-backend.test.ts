/** A backend that falls behind while the others form a quorum. */
import { expect, test } from "vitest";
import type { Backend, Locker } from "../../../../../src/index.js";
import type { Store } from "../../../../../src/core/store/store.js";
import { createStage, startedClient, type ClientOptions, type Stage } from "../stage.js";

const TTL_MS = 10_000;

/** The backend serves one request at a time, each in `serviceMs`. Call this before creating a client. */
function withQueue({ memoryBackends, time }: Stage, index: number) {
  const backend = memoryBackends[index] as Backend;
  const { open } = backend;
  const server = { serviceMs: 0, longestWaitMs: 0 };
  let busyUntil = 0;
  async function awaitTurn(): Promise<void> {
    if (server.serviceMs === 0) return;
    busyUntil = Math.max(busyUntil, time.trueMs()) + server.serviceMs;
    server.longestWaitMs = Math.max(server.longestWaitMs, busyUntil - time.trueMs());
    await time.sleep(busyUntil - time.trueMs());
  }
  const wrap = (store: Store<unknown>): Store<unknown> => ({
    ...store,
    fast: undefined,
    read: (...args) => awaitTurn().then(() => store.read(...args)),
    write: (...args) => awaitTurn().then(() => store.write(...args)),
  });
  Object.assign(backend, { open: (deployment) => wrap(open(deployment)) } satisfies Partial<Backend>);
  return server;
}

/** The first backend has a queue. */
async function setUp(options: ClientOptions = {}) {
  const stage = createStage();
  const slow = withQueue(stage, 0);
  const client = await startedClient(stage, { ttlMs: TTL_MS, ...options });
  const { locker, events } = client;

  let keys = 0;
  /** Takes ten locks a second. Rejects if any call fails. */
  async function lockFor(ms: number, holdMs = 300): Promise<void> {
    const calls: Promise<unknown>[] = [];
    for (let atMs = 0; atMs < ms; atMs += 100) {
      const key = `key-${keys++}`;
      calls.push(locker.withLock(key, () => (holdMs > 0 ? stage.time.sleep(holdMs) : undefined)));
      await stage.time.advance(100);
    }
    await stage.wait(Promise.all(calls));
  }
  const state = () => locker.status().backends[0]?.state;
  const warnings = () => events("warning").map(({ code, backend }) => `${code} ${backend}`);
  return { ...client, stage, slow, lockFor, state, warnings };
}

test("a backend that can't keep up is reported, and its backlog stops growing", async () => {
  const { slow, lockFor, warnings } = await setUp();
  slow.serviceMs = 100;
  await lockFor(120_000);
  expect(warnings()).toEqual(["BACKEND_NOT_VOTING b1"]);
  expect(slow.longestWaitMs).toBeLessThan(TTL_MS);
});

test("the same goes for a locker that only renews its leases", async () => {
  const { stage, locker, slow, events, warnings } = await setUp();
  for (let i = 0; i < 30; i++) {
    await stage.wait(locker.acquire(`held-${i}`));
    await stage.time.advance(100);
  }
  slow.serviceMs = 200;
  await stage.time.advance(120_000);
  expect([warnings(), events("lost")]).toEqual([["BACKEND_NOT_VOTING b1"], []]);
  expect(slow.longestWaitMs).toBeLessThan(TTL_MS);
});

// A shorter lock is released before that backend's write, which then has no vote to be late with.
test("a backend whose reads are in time, but whose votes take two of them, is reported", async () => {
  const { links, lockFor, warnings, state } = await setUp();
  links[0]?.setDelay({ toMs: [750, 750], backMs: [750, 750] });
  await lockFor(10_000, 5_000);
  expect([warnings(), state()]).toEqual([["BACKEND_NOT_VOTING b1"], "faulty"]);
});

test("a backend that is a little slower than the others is not, although it never gets to grant a lock", async () => {
  const { links, lockFor, warnings } = await setUp();
  links[0]?.setDelay({ toMs: [150, 150], backMs: [150, 150] });
  await lockFor(10_000, 0);
  expect(warnings()).toEqual([]);
});

test.for([
  ["a long lock", (locker: Locker) => locker.acquire("key", { ttlMs: 3_600_000, keepAlive: false })],
  ["a minimum hold", (locker: Locker) => locker.tryWithLock("key", { minHoldMs: 3_600_000 }, () => 0)],
] as const)("%s reaches a backend that catches up just afterwards", async ([, lock]) => {
  const { stage, locker, links, state } = await setUp();
  links[0]?.hang();
  for (let i = 0; i < 2; i++) {
    await stage.wait(locker.withLock("other", () => undefined));
    await stage.time.advance(i === 0 ? 2_500 : 100);
  }
  expect(state()).toBe("faulty");

  void stage.time.sleep(400).then(() => links[0]?.resume());
  await stage.wait<unknown>(lock(locker));
  await stage.time.advance(600_000);
  expect(await stage.owners("key")).not.toContain(undefined);
});

test("it still gets the releases of the locks that it has granted", async () => {
  const { stage, locker, slow, lockFor, state } = await setUp();
  const lease = await stage.wait(locker.acquire("held", { ttlMs: 60_000 }));
  await stage.time.advance(1);
  slow.serviceMs = 200;
  await lockFor(5_000);
  expect([state(), (await stage.wait(stage.owners("held")))[0]]).toEqual(["faulty", expect.any(String)]);

  await stage.wait(lease.release());
  await lockFor(30_000);
  expect((await stage.wait(stage.owners("held")))[0]).toBeUndefined();
});

test("votes that are too late to count don't end its outage", async () => {
  const { stage, locker, links, events, state } = await setUp();
  links[1]?.setDelay({ toMs: [0, 0], backMs: [2_600, 2_600] });
  await stage.wait(locker.acquire("held"));
  await stage.time.advance(60_000);
  expect([state(), locker.status().backends[1]?.state]).toEqual(["voting", "faulty"]);
  expect([events("backendError").length, events("backendRecovered").length]).toEqual([1, 0]);
});

test("once it has caught up, it votes again, and a lease survives the failure of another", async () => {
  const { stage, locker, links, slow, lockFor, state, events } = await setUp();
  await stage.wait(locker.acquire("held"));
  slow.serviceMs = 2_500;
  await lockFor(3_000);
  await stage.time.advance(2 * TTL_MS);
  expect(state()).toBe("faulty");

  slow.serviceMs = 0;
  await stage.time.advance(TTL_MS);
  expect(state()).toBe("voting");
  links[1]?.kill();
  await lockFor(3 * TTL_MS);
  expect(events("lost")).toEqual([]);
});

test("it recovers although every lock is released before its vote", async () => {
  const { slow, lockFor, state } = await setUp();
  slow.serviceMs = 100;
  await lockFor(6_000, 0);
  expect(state()).toBe("faulty");

  slow.serviceMs = 1;
  await lockFor(15_000, 0);
  expect(state()).toBe("voting");
});

test("it is asked for every vote as soon as the quorum needs it", async () => {
  const { stage, locker, links, lockFor, state } = await setUp();
  links[0]?.hang();
  await lockFor(3_000);
  const asked = () => links[0]?.calls.read ?? 0;
  const before = asked();
  await lockFor(500);
  expect([state(), asked()]).toEqual(["faulty", before]);

  links[1]?.kill();
  await stage.wait(locker.admin.inspect("key").catch(() => undefined));
  const calls = ["a", "b", "c"].map((key) => locker.acquire(key, { waitMs: 0 }));
  await stage.time.advance(100);
  links[0]?.resume();
  await stage.wait(Promise.all(calls));
});

test("a stall of this process is not blamed on the backend whose reply is unread", async () => {
  const { stage, locker, links, process, heard } = await setUp();
  links[0]?.setDelay({ toMs: [300, 300], backMs: [300, 300] });
  await stage.wait(locker.acquire("held"));
  process.stall(5_000);
  await stage.time.advance(6_000);
  expect(heard.filter(({ name }) => name === "backendError")).toEqual([]);
});

test("no backend is left out if the others are almost as slow", async () => {
  const { links, lockFor, events } = await setUp({ waitMs: 30_000 });
  for (const [i, ms] of [1_300, 1_500, 1_500].entries())
    links[i]?.setDelay({ toMs: [0, 0], backMs: [ms, ms] });
  await lockFor(20_000, 3_000);
  const votes = events("acquired").flatMap((event) => event.votes);
  expect([votes.length, votes.filter(({ code }) => code === "BACKEND_UNRESPONSIVE")]).toEqual([600, []]);
});
