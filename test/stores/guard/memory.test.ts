/** The memory guard with eight paused holders. */
import { expect, test } from "vitest";
import { memoryGuard } from "../../../src/guard/memory.js";
import { expectEndedLeaseRefused } from "./ended-lease.js";
import { expectEveryKeyGuarded } from "./every-key.js";
import { HOLDER_COUNT, planOf, runHolders, type Resource, type Write } from "./holders.js";

/** The writes of a `Map`, guarded by `guard` in the same turn or not. */
function resource(write: (log: number[], lease: { key: string; token: number }) => void): Resource {
  const log: number[] = [];
  const writer: Write = async (lease, pauseAt) => {
    await pauseAt("before-guard");
    await pauseAt("before-write");
    write(log, lease);
    await pauseAt("before-commit");
  };
  return { writers: Array.from({ length: HOLDER_COUNT }, () => writer), history: async () => log };
}

test("no stale holder writes and no current holder is refused, with eight holders and 10,000 writes each", async () => {
  const guard = memoryGuard();
  const plan = planOf("in process", 10_000);
  const verdict = await runHolders(
    resource((log, lease) => {
      guard.check(lease);
      log.push(lease.token);
    }),
    plan,
  );
  expect(verdict.violations, `seed ${plan.seed}`).toEqual([]);
  expect(verdict.accepted).toBeGreaterThan(70_000);
  expect(verdict.refused).toBeGreaterThan(50);
}, 60_000);

test("the test with eight holders notices a guard that checks nothing", async () => {
  const verdict = await runHolders(
    resource((log, { token }) => void log.push(token)),
    planOf("unguarded", 1_000),
  );
  expect(verdict.violations.join()).toContain("was taken after");
});

test("checks every key of a lease on five", async () => {
  const guard = memoryGuard();
  await expectEveryKeyGuarded(async (lease) => guard.check(lease));
});

test("accepts a token in every form that a driver returns, and never rounds one", () => {
  const guard = memoryGuard();
  for (const token of [9_007_199_254_740_988, 9_007_199_254_740_989n, "9007199254740990"]) {
    guard.check({ key: "k", token });
    expect(() => guard.check({ key: "k", token: 1 })).toThrow(`has seen token ${token}`);
  }
  expect(() => guard.check({ key: "k", token: "9007199254740989" })).toThrow(/stale/);
  for (const token of [2n ** 53n + 1n, "9007199254740993", 2 ** 53, "1e3", "", " 1", "0x10", -1, 1.5]) {
    expect(() => guard.check({ key: "k", token })).toThrow(/lease.token must be/);
  }
});

test("refuses a lease that has ended", () => expectEndedLeaseRefused(memoryGuard().check));
