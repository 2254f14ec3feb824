/** Hosts ask for more locks than the servers can grant. */
import { describe, expect, test } from "vitest";
import type { Slowdown } from "./limited-server.js";
import { STORE_KINDS } from "./limited-stores.js";
import { runOverloadWorld, type OverloadPlan } from "./overload-world.js";

/** Fifty operations a second. */
const WORK_MS = 20;
const SLOW: Slowdown = { workMs: WORK_MS };
const DISTANT: Slowdown = { roundTripMs: 200 };
const USUAL: OverloadPlan = {
  seed: 1,
  store: "redis",
  hosts: 10,
  servers: [SLOW],
  callsPerSecond: 50,
  waitMs: 10_000,
  // Shorter than the default on a durable server.
  holderTtlMs: 10_000,
  adaptMs: 30_000,
  slowMs: 60_000,
};

/**
 * Checks the recovery. `share` is the rate of locks as a part of what a slow server could grant if it did
 * nothing else.
 */
async function run(changes: Partial<OverloadPlan>) {
  const plan = { ...USUAL, ...changes };
  const outcome = await runOverloadWorld(plan);
  expect(outcome.recoveredRate).toBeGreaterThan(0.9 * plan.callsPerSecond);
  const operations = STORE_KINDS[plan.store].hasFastPath ? 2 : 3;
  return { ...outcome, share: (outcome.slowRate * WORK_MS * operations) / 1_000 };
}

async function expectNoHarm(changes: Partial<OverloadPlan>): Promise<void> {
  const { share, servedHosts, lostLeases, mostConnections } = await run(changes);
  const hosts = changes.hosts ?? USUAL.hosts;
  expect(share).toBeGreaterThan(0.7);
  expect({ servedHosts, lostLeases }).toEqual({ servedHosts: hosts, lostLeases: 0 });
  // The three holders may each have an idle connection, and a backup connection may come and go.
  expect(mostConnections).toBeLessThanOrEqual(hosts + 4);
}

test.each(["redis", "postgres"] as const)(
  "at twice the capacity of %s, all hosts get locks, and holders keep theirs",
  (store) => expectNoHarm({ store }),
);

describe("under other loads", { tags: ["nightly"] }, () => {
  test("handlers that overload three servers leave a turn for the background jobs of their process", async () => {
    const handlers = {
      hosts: 1,
      servers: [SLOW, SLOW, SLOW],
      waitMs: 1_000,
      signalsMs: [3_000],
      callsPerSecond: 75,
    };
    const { share, longestJobWaitMs } = await run({ ...handlers, backgroundJobs: {}, adaptMs: 10_000 });
    expect(share).toBeGreaterThan(0.7);
    expect(longestJobWaitMs).toBeLessThan(15_000);
  });

  test.each<[string, Partial<OverloadPlan>]>([
    ["one host at six times the capacity", { hosts: 1, callsPerSecond: 150 }],
    ["calls that don't wait", { waitMs: 0, callsPerSecond: 75 }],
    ["a store without a fast path", { store: "memcached", callsPerSecond: 33 }],
    ["five minutes of overload", { hosts: 3, store: "memcached", callsPerSecond: 33, slowMs: 300_000 }],
    ["five minutes of overload on a durable server", { hosts: 3, store: "postgres", slowMs: 300_000 }],
    // Their first backlog drains slowly, and must not pass for a slow disk.
    [
      "minutes of overload by thirty hosts",
      { hosts: 30, store: "postgres", callsPerSecond: 100, adaptMs: 10_000, slowMs: 200_000 },
    ],
    ["three servers", { servers: [SLOW, SLOW, SLOW] }],
  ])("the same goes for %s", (_, changes) => expectNoHarm(changes));

  for (const store of ["postgres", "mysql", "mongodb", "durable redis"] as const) {
    test.each<[string, Partial<OverloadPlan>]>([
      ["calls that wait for ten seconds", {}],
      ["calls with the default wait", { waitMs: undefined }],
      ["calls that don't wait", { waitMs: 0 }],
      [
        "one host, whose leases have the default TTL",
        { hosts: 1, callsPerSecond: 100, holderTtlMs: undefined },
      ],
    ])(`${store}, whose late votes count, survives overload by %s`, (_, changes) =>
      expectNoHarm({ store, ...changes }),
    );
  }

  // Each host meets the others' backlog as a step in its delay, and takes that for distance. PostgreSQL's
  // votes count for longer, so its backlog grows longer before the hosts back off.
  test.each([
    ["redis", 0.4],
    ["postgres", 0.1],
  ] as const)(
    "locking on %s goes on even if one attempt from each host is too many",
    async (store, minShare) => {
      expect((await run({ store, hosts: 100, callsPerSecond: 150 })).share).toBeGreaterThan(minShare);
    },
  );

  describe("callers with signals", () => {
    const HANDLERS = {
      waitMs: 1_000,
      signalsMs: [3_000],
      callsPerSecond: 100,
      adaptMs: 10_000,
      slowMs: 40_000,
    };

    test.each<[string, Partial<OverloadPlan>]>([
      ["one host", { hosts: 1 }],
      ["ten hosts", {}],
      ["one host on a durable server", { store: "postgres", hosts: 1 }],
      ["ten hosts on a durable server", { store: "postgres" }],
      ["signals of two seconds", { signalsMs: [2_000] }],
      ["signals that end a long wait", { store: "postgres", waitMs: undefined, signalsMs: [10_000] }],
      ["signals of several lengths", { signalsMs: [2_000, 3_000, 5_000] }],
      ["two slow servers of three", { servers: [SLOW, SLOW, {}], signalsMs: [2_000], callsPerSecond: 50 }],
    ])("don't make the servers work for calls that have left: %s", async (_, changes) => {
      const { share, lostLeases } = await run({ ...HANDLERS, ...changes });
      expect(share).toBeGreaterThan(0.4);
      expect(lostLeases).toBe(0);
    });

    describe.each([{}, { signalMs: 30_000 }])(
      "leave a turn for background jobs with %o",
      (backgroundJobs) => {
        test.each<[string, Partial<OverloadPlan>, maxWaitMs: number, minShare: number, worlds: number]>([
          ["on Redis", {}, 10_000, 0.7, 1],
          // Here the share of a single world varies from 0.45 to 0.95.
          ["on a durable server", { store: "postgres" }, 12_000, 0.7, 20],
          [
            "if no job can outlast them by much",
            { waitMs: undefined, signalsMs: [27_000], adaptMs: 30_000, callsPerSecond: 50 },
            30_000,
            0.5,
            1,
          ],
        ])("%s", async (_, changes, maxWaitMs, minShare, worlds) => {
          let averageShare = 0;
          for (let seed = 1; seed <= worlds; seed++) {
            const { share, longestJobWaitMs } = await run({
              ...HANDLERS,
              hosts: 1,
              backgroundJobs,
              seed,
              ...changes,
            });
            expect(longestJobWaitMs).toBeLessThan(maxWaitMs);
            averageShare += share / worlds;
          }
          expect(averageShare).toBeGreaterThan(minShare);
        });
      },
    );

    test("are served again within seconds of a sudden overload", async () => {
      const { share } = await run({ ...HANDLERS, store: "postgres", adaptMs: 5_000, slowMs: 10_000 });
      expect(share).toBeGreaterThan(0.4);
    });

    test.each<[string, Partial<OverloadPlan>]>([
      [
        "slow commits",
        { store: "postgres", servers: [{ commitMs: 800 }], signalsMs: [700, 5_000, 5_000, 5_000] },
      ],
      [
        "a longer route",
        { servers: [{ roundTripMs: 800 }], adaptMs: 60_000, signalsMs: [700, 5_000, 5_000, 5_000] },
      ],
    ])("don't throttle more patient callers under %s", async (_, changes) => {
      const { slowRate } = await run({ ...HANDLERS, hosts: 1, callsPerSecond: 24, ...changes });
      expect(slowRate).toBeGreaterThan(0.95 * 18);
    });
  });

  test.each<[string, Partial<OverloadPlan>]>([
    ["a signal", { hosts: 1, waitMs: 1_000, signalsMs: [3_000] }],
    ["a long wait", { hosts: 3, waitMs: undefined, callsPerSecond: 25 }],
  ])("calls for two keys get both, and not one each, with %s", async (_, changes) => {
    const { share, lostLeases } = await run({
      locksPairs: true,
      adaptMs: 10_000,
      slowMs: 30_000,
      ...changes,
    });
    expect(2 * share).toBeGreaterThan(0.8);
    expect(lostLeases).toBe(0);
  });

  test("no server is blamed for the time that a call has spent in the queue", async () => {
    expect((await run({ store: "memcached", slowMs: 300_000 })).earlyTimeouts).toBe(0);
  });

  test("one slow server of three slows nobody down", async () => {
    const { slowRate, lostLeases } = await run({ servers: [SLOW, DISTANT, DISTANT] });
    expect(slowRate).toBeGreaterThan(0.99 * USUAL.callsPerSecond);
    expect(lostLeases).toBe(0);
  });

  // Few worlds have several late replies in a row during a renewal.
  test("late replies from one Redis cost no lease in fifty worlds", async () => {
    const changes = { hosts: 1, servers: [{ lateMs: 1_500 }], callsPerSecond: 4, waitMs: 0, adaptMs: 6_000 };
    for (let seed = 1; seed <= 50; seed++) {
      expect((await run({ ...changes, seed })).lostLeases, `seed ${seed}`).toBe(0);
    }
  });
});
