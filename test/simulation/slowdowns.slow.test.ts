/** The servers are slow, but not overloaded. */
import { describe, expect, test } from "vitest";
import type { Slowdown } from "./limited-server.js";
import type { StoreKind } from "./limited-stores.js";
import { runOverloadWorld, type OverloadPlan } from "./overload-world.js";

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

describe.each(DURABLE)("on %s", { tags: ["nightly"] }, (store) => {
  /**
   * Without a fast path, an attempt reads before it writes, and on MySQL it takes two turns on one
   * connection. Beside other attempts and commits of 1.5 s, that may not fit into the five seconds of a try.
   * So these calls wait.
   */
  const PATIENT = { waitMs: store === "postgres" ? 0 : undefined };

  test.each<[Slowdown, Partial<OverloadPlan>]>([
    [{ commitMs: 400 }, {}],
    [{ commitMs: 800 }, {}],
    [{ commitMs: 1_500 }, PATIENT],
    [{ roundTripMs: 150 }, {}],
  ])("%o fails no call, and costs no lease", async (slowdown, changes) => {
    const { slowRate, ...outcome } = await run(store, slowdown, changes);
    expect(outcome).toMatchObject({ failedCalls: 0, lostLeases: 0 });
    expect(slowRate).toBeGreaterThan(0.9 * LIGHT.callsPerSecond);
  });

  test("twenty waiters don't cost the holder its lease while commits take 1.5 s", async () => {
    const outcome = await run(store, { commitMs: 1_500 }, { ...PATIENT, waiters: 20, slowMs: 60_000 });
    expect(outcome).toMatchObject({ failedCalls: 0, lostLeases: 0 });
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

  test("commits of two seconds fail no call with the default wait, and commits of four cost no default lease", async () => {
    const changes = { waitMs: undefined, holderTtlMs: undefined, slowMs: 90_000 };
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
    expect(Math.max(longestFirstWaitMs, longestWaitMs)).toBeLessThan(6_200);
  });

  test.runIf(store !== "mongodb")("while commits stall, a host occupies two connections", async () => {
    expect((await run(store, { commitMs: Infinity }, { slowMs: 60_000 })).mostCommitting).toBe(2);
  });

  test("a connection that is dropped while commits are slow is replaced before it costs a lease", async () => {
    const outcome = await run(
      store,
      { commitMs: 1_500 },
      { ...PATIENT, dropsConnections: true, holderTtlMs: undefined },
    );
    expect(outcome.lostLeases).toBe(0);
    expect(outcome.slowRate).toBeGreaterThan(0.5 * LIGHT.callsPerSecond);
  });
});

describe.each(DEPLOYMENTS)("on $count of $store", { tags: ["nightly"] }, ({ store, count }) => {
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

  test.each([
    [0, 5_250],
    [500, 750],
  ])("in an outage, a wait of %i ms ends within %i ms", async (waitMs, withinMs) => {
    const outcome = await run(
      store,
      { pauseMs: Infinity },
      { count, callsPerSecond: 50, waitMs, slowMs: 10_000 },
    );
    expect(Math.max(outcome.longestFirstWaitMs, outcome.longestWaitMs)).toBeLessThan(withinMs);
  });

  test("a dropped connection is replaced within about a second", async () => {
    const outcome = await run(store, {}, { count, dropsConnections: true, slowMs: 5_000 });
    expect(outcome).toMatchObject({ failedCalls: 0, lostLeases: 0 });
    expect(outcome.longestWaitMs).toBeLessThan(1_100);
  });
});

test.each<Slowdown>([{ roundTripMs: 800 }, { roundTripMs: 1_500 }, { roundTripMs: 400, jitterMs: 200 }])(
  "a Redis whose route grows to %o is not taken for overloaded",
  async (slowdown) => {
    const { slowRate } = await run("redis", slowdown, BUSY);
    expect(slowRate).toBeGreaterThan(0.9 * BUSY.callsPerSecond);
  },
);

test("a route that grows to 150 ms doesn't throttle a host on MySQL", async () => {
  const { slowRate } = await run("mysql", { roundTripMs: 150 }, BUSY);
  expect(slowRate).toBeGreaterThan(0.9 * BUSY.callsPerSecond);
});

// Its one connection can't serve all of these calls at that distance.
test("nor does one that grows to 700 ms", { tags: ["nightly"] }, async () => {
  const changes = { ...BUSY, waitMs: 10_000, slowMs: 20_000 };
  const outcomes = await overSeeds(5, (seed) => run("mysql", { roundTripMs: 700 }, { ...changes, seed }));
  const [, , median] = outcomes.map(({ slowRate }) => slowRate).sort((a, b) => a - b);
  expect(median).toBeGreaterThan(0.5 * BUSY.callsPerSecond);
});

test("a route whose delay varies between 400 and 800 ms is not taken for a queue", async () => {
  const { slowRate } = await run(
    "redis",
    { roundTripMs: 400, jitterMs: 400 },
    { ...BUSY, isSlowFromStart: true },
  );
  expect(slowRate).toBeGreaterThan(0.9 * BUSY.callsPerSecond);
});

describe.each(["mongodb", "durable redis"] as const)(
  "on a server like %s whose reads wait for its commits",
  (store) => {
    test.each([400, 800, 1_500])("commits of %i ms are not taken for an overload", async (commitMs) => {
      const changes = { ...BUSY, holderTtlMs: undefined };
      const { slowRate, lostLeases } = await run(store, { commitMs, readsWait: true }, changes);
      expect(slowRate).toBeGreaterThan(0.9 * BUSY.callsPerSecond);
      expect(lostLeases).toBe(0);
    });
  },
);

test("a host recovers from a disk that slows down gradually, although other hosts keep its reads slow", async () => {
  const plan = { ...BUSY, callsPerSecond: 16, holderTtlMs: undefined, rivals: 3, adaptMs: 180_000 };
  const leadIn = { commitMs: 150, readsWait: true };
  const outcome = await run("mongodb", { commitMs: 1_500, readsWait: true }, { ...plan, leadIn });
  expect(outcome.slowRate).toBeGreaterThan(0.9 * plan.callsPerSecond);
  expect(outcome.lostLeases).toBe(0);
});

test(
  "a move doesn't stop a host that has more calls than its limit allows",
  { tags: ["nightly"] },
  async () => {
    const changes = { callsPerSecond: 100, waitMs: 10_000, adaptMs: 40_000, slowMs: 60_000 };
    expect((await run("redis", { roundTripMs: 1_500 }, changes)).slowRate).toBeGreaterThan(40);
  },
);

test("1,500 calls at once on a distant MySQL cost no lease", async () => {
  const changes = { burst: 1_500, waitMs: undefined, slowMs: 60_000 };
  expect(await run("mysql", { roundTripMs: 150 }, changes)).toMatchObject({ failedCalls: 0, lostLeases: 0 });
});
