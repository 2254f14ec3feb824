/** Hosts ask for more locks than the servers can grant. `nightly/overload-rules.test.ts` expects planted bugs to fail here. */
import { expect, test } from "vitest";
import type { Weather } from "../limited-server.js";
import { STORE_KINDS } from "../limited-stores.js";
import { runOverloadWorld, type OverloadPlan } from "../overload-world.js";

const nightly = test.runIf(process.env["QUORUM_LOCK_NIGHTLY"] === "1");
/** Fifty operations a second. */
const WORK_MS = 20;
const SLOW: Weather = { workMs: WORK_MS };
const DISTANT: Weather = { roundTripMs: 200 };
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

/** Checks the recovery. `share` is the rate of locks as a part of what a slow server could grant if it did nothing else. */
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
  // The three holders may each have a spare connection, and a challenger may come and go.
  expect(mostConnections).toBeLessThanOrEqual(hosts + 4);
}

test.each(["redis", "postgres"] as const)(
  "at twice the capacity of %s, all hosts get locks, and holders keep theirs",
  (store) => expectNoHarm({ store }),
);

nightly.each<[string, Partial<OverloadPlan>]>([
  ["one host at six times the capacity", { hosts: 1, callsPerSecond: 150 }],
  ["calls that don't wait", { waitMs: 0, callsPerSecond: 75 }],
  ["a store without a fast path", { store: "memcached", callsPerSecond: 33 }],
  ["five minutes of overload", { hosts: 3, store: "memcached", callsPerSecond: 33, slowMs: 300_000 }],
  ["three servers", { servers: [SLOW, SLOW, SLOW] }],
])("the same goes for %s", (_, changes) => expectNoHarm(changes));

for (const store of ["postgres", "mysql", "mongodb"] as const) {
  nightly.each<[string, Partial<OverloadPlan>]>([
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

nightly.each(["redis", "postgres"] as const)(
  "locking on %s goes on even if one attempt from each host is too many",
  async (store) => {
    expect((await run({ store, hosts: 100, callsPerSecond: 150 })).share).toBeGreaterThan(0.4);
  },
);

nightly("no server is blamed for the time that a call has spent in the queue", async () => {
  expect((await run({ store: "memcached", slowMs: 300_000 })).earlyTimeouts).toBe(0);
});

nightly("one slow server of three slows nobody down", async () => {
  const { slowRate, lostLeases } = await run({ servers: [SLOW, DISTANT, DISTANT] });
  expect(slowRate).toBeGreaterThan(0.99 * USUAL.callsPerSecond);
  expect(lostLeases).toBe(0);
});
