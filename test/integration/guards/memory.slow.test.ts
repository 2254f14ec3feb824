/** The memory guard with eight paused holders. */
import { expect, test } from "vitest";
import { memoryGuard } from "../../../src/guard/memory.js";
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
