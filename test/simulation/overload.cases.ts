/** Hosts ask for more locks than the servers can grant. */
import { expect, test } from "vitest";
import type { Slowdown } from "./limited-server.js";
import { STORE_KINDS } from "./limited-stores.js";
import { runOverloadWorld, type OverloadPlan } from "./overload-world.js";

/** Fifty operations a second. */
const WORK_MS = 20;
export const SLOW: Slowdown = { workMs: WORK_MS };
export const DISTANT: Slowdown = { roundTripMs: 200 };
export const USUAL: OverloadPlan = {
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
export async function run(changes: Partial<OverloadPlan>) {
  const plan = { ...USUAL, ...changes };
  const outcome = await runOverloadWorld(plan);
  expect(outcome.recoveredRate).toBeGreaterThan(0.9 * plan.callsPerSecond);
  const operations = STORE_KINDS[plan.store].hasFastPath ? 2 : 3;
  return { ...outcome, share: (outcome.slowRate * WORK_MS * operations) / 1_000 };
}

export async function expectNoHarm(changes: Partial<OverloadPlan>): Promise<void> {
  const { share, servedHosts, lostLeases, mostConnections } = await run(changes);
  const hosts = changes.hosts ?? USUAL.hosts;
  expect(share).toBeGreaterThan(0.7);
  expect({ servedHosts, lostLeases }).toEqual({ servedHosts: hosts, lostLeases: 0 });
  // The three holders may each have an idle connection, and a backup connection may come and go.
  expect(mostConnections).toBeLessThanOrEqual(hosts + 4);
}

export function itSurvivesTwiceTheCapacity(): void {
  test.each(["redis", "postgres"] as const)(
    "at twice the capacity of %s, all hosts get locks, and holders keep theirs",
    (store) => expectNoHarm({ store }),
  );
}
