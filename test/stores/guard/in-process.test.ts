/** The in-process guard with eight paused holders. */
import { expect, test } from "vitest";
import { memoryMarks, guardInProcess } from "../../../src/guard/in-process.js";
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
  const marks = memoryMarks();
  const plan = planOf("in process", 10_000);
  const verdict = await runHolders(
    resource((log, lease) => {
      guardInProcess(marks, lease);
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

test("guards every key of a lease on several", () => {
  const marks = memoryMarks();
  const both = { tokens: new Map(Object.entries({ a: 5, b: 7 })) };
  guardInProcess(marks, both);
  expect([marks.highest("a"), marks.highest("b")]).toEqual([5, 7]);

  guardInProcess(marks, { key: "b", token: 8 });
  expect(() => guardInProcess(marks, both)).toThrow(
    expect.objectContaining({ code: "STALE_TOKEN", key: "b" }),
  );
});

test("accepts a token in every form that a driver returns, and never rounds one", () => {
  const marks = memoryMarks();
  for (const token of [9_007_199_254_740_988, 9_007_199_254_740_989n, "9007199254740990"]) {
    guardInProcess(marks, { key: "k", token });
    expect(String(marks.highest("k"))).toBe(String(token));
  }
  expect(() => guardInProcess(marks, { key: "k", token: "9007199254740989" })).toThrow(/stale/);
  for (const token of [2n ** 53n + 1n, "9007199254740993", 2 ** 53, "1e3", "", " 1", "0x10", -1, 1.5]) {
    expect(() => guardInProcess(marks, { key: "k", token })).toThrow(/lease.token must be/);
  }
});

test.for<[string, () => unknown, string]>([
  ["is asynchronous", () => Promise.reject(new Error("stale")), "INVALID_OPTION"],
  ["confirms nothing", () => undefined, "INVALID_OPTION"],
  ["returns false", () => false, "INVALID_OPTION"],
  ["returns a higher mark", () => 34, "STALE_TOKEN"],
])("nothing passes if the mark store %s", ([, advance, code]) => {
  expect(() => guardInProcess({ advance } as never, { key: "k", token: 33 })).toThrow(
    expect.objectContaining({ code }),
  );
});
