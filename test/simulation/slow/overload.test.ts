/** Judges the worlds of `overload-world.ts`. `nightly/overload-rules.test.ts` plants bugs, and expects them to be found here. */
import { expect, test } from "vitest";
import { runOverloadWorld, type OverloadPlan, type Speed } from "../overload-world.js";

const nightly = test.runIf(process.env["QUORUM_LOCK_NIGHTLY"] === "1");
/** Fifty operations a second. */
const SLOW: Speed = { workMs: 20, roundTripMs: 1 };
const DISTANT: Speed = { workMs: 0, roundTripMs: 200 };
const USUAL: OverloadPlan = {
  seed: 1,
  hosts: 10,
  servers: [SLOW],
  hasFastPath: true,
  callsPerSecond: 50,
  waitMs: 10_000,
  slowMs: 60_000,
};

/** Checks the recovery. `share` is the rate of locks as a part of what a slow server could grant if it did nothing else. */
async function run(changes: Partial<OverloadPlan>) {
  const plan = { ...USUAL, ...changes };
  const outcome = await runOverloadWorld(plan);
  expect(outcome.recoveredRate).toBeGreaterThan(0.9 * plan.callsPerSecond);
  return { ...outcome, share: (outcome.slowRate * SLOW.workMs * (plan.hasFastPath ? 2 : 3)) / 1_000 };
}

async function expectNoHarm(changes: Partial<OverloadPlan>): Promise<void> {
  const { share, servedHosts, lostLeases } = await run(changes);
  expect(share).toBeGreaterThan(0.7);
  expect({ servedHosts, lostLeases }).toEqual({ servedHosts: changes.hosts ?? USUAL.hosts, lostLeases: 0 });
}

test("at twice a server's capacity, all hosts get locks, and holders keep theirs", () => expectNoHarm({}));

nightly.each<[string, Partial<OverloadPlan>]>([
  ["one host at six times the capacity", { hosts: 1, callsPerSecond: 150 }],
  ["calls that don't wait", { waitMs: 0, callsPerSecond: 75 }],
  ["a store without a fast path", { hasFastPath: false, callsPerSecond: 33 }],
  ["five minutes of overload", { hosts: 3, hasFastPath: false, callsPerSecond: 33, slowMs: 300_000 }],
  ["three servers", { servers: [SLOW, SLOW, SLOW] }],
])("the same goes for %s", (_, changes) => expectNoHarm(changes));

nightly("locking goes on even if one attempt from each host is too many", async () => {
  expect((await run({ hosts: 100, callsPerSecond: 150 })).share).toBeGreaterThan(0.4);
});

nightly("no server is blamed for the time that a call has spent in the queue", async () => {
  expect((await run({ hasFastPath: false, slowMs: 300_000 })).earlyTimeouts).toBe(0);
});

nightly("one slow server of three slows nobody down", async () => {
  const { slowRate, lostLeases } = await run({ servers: [SLOW, DISTANT, DISTANT] });
  expect(slowRate).toBeGreaterThan(0.99 * USUAL.callsPerSecond);
  expect(lostLeases).toBe(0);
});

nightly("a server that moves far away is not taken for overloaded for good", async () => {
  const { slowRate } = await run({ hosts: 1, servers: [{ workMs: 0, roundTripMs: 1_500 }] });
  expect(slowRate).toBeGreaterThan(0.5 * USUAL.callsPerSecond);
});
