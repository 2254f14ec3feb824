/** The servers are slow, but not overloaded. */
import { describe, expect, test } from "vitest";
import type { Slowdown } from "../limited-server.js";
import type { StoreKind } from "../limited-stores.js";
import { runOverloadWorld, type OverloadPlan } from "../overload-world.js";

const DURABLE = ["postgres", "mysql", "mongodb"] as const;
const DEPLOYMENTS: readonly { readonly store: StoreKind; readonly count: number }[] = [
  ...DURABLE.map((store) => ({ store, count: 1 })),
  { store: "redis", count: 1 },
  { store: "redis", count: 3 },
];
/** Four calls a second, none of which waits, beside three leases of ten seconds. */
const LIGHT: Omit<OverloadPlan, "store" | "servers"> = {
  seed: 1,
  hosts: 1,
  callsPerSecond: 4,
  waitMs: 0,
  holderTtlMs: 10_000,
  adaptMs: 6_000,
  slowMs: 30_000,
};
const BUSY = { callsPerSecond: 40, waitMs: undefined };
/**
 * What a lease row would grant through a pool of ten connections, with one commit each for taking and
 * releasing it.
 */
const plainRate = (commitMs: number): number => 10 / ((2 * commitMs) / 1_000);

async function run(
  store: StoreKind,
  slowdown: Slowdown,
  changes: Partial<OverloadPlan> & { count?: number } = {},
) {
  const plan = {
    ...LIGHT,
    store,
    servers: Array.from({ length: changes.count ?? 1 }, () => slowdown),
    ...changes,
  };
  const outcome = await runOverloadWorld(plan);
  expect(outcome.recoveredRate).toBeGreaterThan(0.9 * plan.callsPerSecond);
  return outcome;
}

async function overSeeds<T>(count: number, runWorld: (seed: number) => Promise<T>): Promise<readonly T[]> {
  const outcomes: T[] = [];
  for (let seed = 1; seed <= count; seed++) outcomes.push(await runWorld(seed));
  return outcomes;
}

describe.each(DURABLE)("on %s", (store) => {
  /**
   * A try on MySQL takes two turns on one connection. With commits of 1.5 s, a few of them don't finish in
   * five seconds.
   */
  const mayFail = ({ commitMs }: Slowdown): number => (store === "mysql" && commitMs === 1_500 ? 5 : 0);

  test.each<Slowdown>([{ commitMs: 400 }, { commitMs: 1_500 }, { roundTripMs: 150 }])(
    "%o fails hardly any call, and costs no lease",
    async (slowdown) => {
      const { slowRate, ...outcome } = await run(store, slowdown);
      expect(outcome.lostLeases).toBe(0);
      expect(outcome.failedCalls).toBeLessThanOrEqual(mayFail(slowdown));
      expect(slowRate).toBeGreaterThan(0.9 * LIGHT.callsPerSecond);
    },
  );

  test("twenty waiters don't cost the holder its lease while commits take 1.5 s", async () => {
    const outcome = await run(store, { commitMs: 1_500 }, { waiters: 20, slowMs: 60_000 });
    expect(outcome.lostLeases).toBe(0);
    expect(outcome.failedCalls).toBeLessThanOrEqual(mayFail({ commitMs: 1_500 }));
  });

  test.each([400, 1_500])("a busy host outdoes a plain lock while commits take %i ms", async (commitMs) => {
    const { slowRate, lostLeases } = await run(store, { commitMs }, BUSY);
    expect(slowRate).toBeGreaterThan(2 * plainRate(commitMs));
    expect(lostLeases).toBe(0);
  });

  test("default leases and calls outlast commits of three seconds", async () => {
    const { slowRate, lostLeases } = await run(
      store,
      { commitMs: 3_000 },
      { ...BUSY, holderTtlMs: undefined },
    );
    expect(slowRate).toBeGreaterThan(plainRate(3_000));
    expect(lostLeases).toBe(0);
  });

  test("commits of two seconds fail no call, and commits of four cost no default lease", async () => {
    const changes = { holderTtlMs: undefined, slowMs: 90_000 };
    expect(await run(store, { commitMs: 2_000 }, changes)).toMatchObject({ failedCalls: 0, lostLeases: 0 });
    expect((await run(store, { commitMs: 4_000 }, changes)).lostLeases).toBe(0);
  });

  test.each<Slowdown>([{ commitMs: 400 }, { roundTripMs: 150 }])(
    "300 calls at once get their locks within 30 seconds of %o, and other calls are served",
    async (slowdown) => {
      const { burstWaitsMs, failedCalls, longestFirstWaitMs } = await run(store, slowdown, { burst: 300 });
      expect(burstWaitsMs.filter((ms) => ms < 30_000)).toHaveLength(300);
      expect(failedCalls).toBe(0);
      expect(longestFirstWaitMs).toBeLessThan(8_000);
    },
  );

  test("while commits stall, a host leaves one connection behind at most, and no calls pile up", async () => {
    const changes = { hosts: 10, callsPerSecond: 10, adaptMs: 20_000, slowMs: 120_000 };
    const { mostConnections, longestFirstWaitMs, longestWaitMs } = await run(
      store,
      { commitMs: Infinity },
      changes,
    );
    expect(mostConnections).toBeLessThanOrEqual(3 * changes.hosts);
    // A call may start its last attempt late in its five seconds.
    expect(longestFirstWaitMs).toBeLessThan(9_000);
    // When the stall ends, the calls that are waiting stay for their turn.
    expect(longestWaitMs).toBeLessThan(15_000);
  });

  test.runIf(store !== "mongodb")("while commits stall, a host occupies two connections", async () => {
    expect((await run(store, { commitMs: Infinity }, { slowMs: 60_000 })).mostCommitting).toBe(2);
  });

  test("a connection that is dropped while commits are slow is replaced before it costs a lease", async () => {
    const outcome = await run(store, { commitMs: 1_500 }, { dropsConnections: true, holderTtlMs: undefined });
    expect(outcome.lostLeases).toBe(0);
    expect(outcome.slowRate).toBeGreaterThan(0.5 * LIGHT.callsPerSecond);
  });
});

describe.each(DEPLOYMENTS)("on $count of $store", ({ store, count }) => {
  test("late replies cost no lease, and fail no call", async () => {
    // On one volatile server, a vote only counts for two seconds. In about one world of twelve, several late
    // replies in a row fail a few calls.
    const [worlds, mayFail] = store === "redis" && count === 1 ? [12, 3] : [3, 0];
    const outcomes = await overSeeds(worlds, (seed) =>
      run(store, { lateMs: 1_500 }, { count, seed, slowMs: 60_000 }),
    );
    expect(outcomes.filter(({ lostLeases }) => lostLeases > 0)).toEqual([]);
    expect(outcomes.filter(({ failedCalls }) => failedCalls > 0).length).toBeLessThanOrEqual(mayFail);
  });

  test("pauses of three seconds fail no call, and cost no lease", async () => {
    expect(await run(store, { pauseMs: 3_000 }, { count })).toMatchObject({ failedCalls: 0, lostLeases: 0 });
  });

  test.each([0, 500])("in an outage, a wait of %i ms ends after about five seconds", async (waitMs) => {
    const outcome = await run(
      store,
      { pauseMs: Infinity },
      { count, callsPerSecond: 50, waitMs, slowMs: 10_000 },
    );
    expect(Math.max(outcome.longestFirstWaitMs, outcome.longestWaitMs)).toBeLessThan(5_500);
  });

  test("a dropped connection is replaced within about a second", async () => {
    const outcome = await run(store, {}, { count, dropsConnections: true, slowMs: 5_000 });
    expect(outcome).toMatchObject({ failedCalls: 0, lostLeases: 0 });
    expect(outcome.longestWaitMs).toBeLessThan(1_100);
  });
});

test("a Redis that moves far away is not taken for overloaded", async () => {
  const { slowRate } = await run("redis", { roundTripMs: 1_500 }, BUSY);
  expect(slowRate).toBeGreaterThan(0.9 * BUSY.callsPerSecond);
});

test("a route that grows to 700 ms doesn't throttle a host on MySQL", async () => {
  const changes = { ...BUSY, waitMs: 10_000, slowMs: 20_000 };
  const outcomes = await overSeeds(5, (seed) => run("mysql", { roundTripMs: 700 }, { ...changes, seed }));
  const [, , median] = outcomes.map(({ slowRate }) => slowRate).sort((a, b) => a - b);
  expect(median).toBeGreaterThan(0.5 * BUSY.callsPerSecond);
});

test("nor does a move stop a host that has more calls than its limit allows", async () => {
  const changes = { callsPerSecond: 100, waitMs: 10_000, adaptMs: 40_000, slowMs: 60_000 };
  expect((await run("redis", { roundTripMs: 1_500 }, changes)).slowRate).toBeGreaterThan(40);
});

test("1,500 calls at once on a distant MySQL cost no lease", async () => {
  const changes = { burst: 1_500, waitMs: undefined, slowMs: 60_000 };
  expect(await run("mysql", { roundTripMs: 150 }, changes)).toMatchObject({ failedCalls: 0, lostLeases: 0 });
});
