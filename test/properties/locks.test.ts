import { expect, test } from "vitest";
import { violationsOf } from "./properties.js";
import { itHoldsInRandomScenarios } from "./random.cases.js";
import { play } from "./world/play.js";

itHoldsInRandomScenarios("locks", 300);

// Random scenarios rarely get here.
test("a last attempt that the end of the wait cuts short doesn't blame a quarantined minority for a held lock", async () => {
  const crash = { fault: "crash", servers: [0], forMs: 3, at: "call" } as const;
  const history = await play({
    steps: [
      { call: "acquire", keys: ["b"], workMs: 548, faults: [crash] },
      { call: "acquire", keys: ["b", "a"], waitMs: 0, workMs: 10, host: 2 },
    ],
    servers: [{ kind: "scripted" }, { kind: "scripted" }, { kind: "scripted" }],
    firstMajority: 0,
    seed: 916,
  });
  expect(violationsOf(history)).toEqual([]);
  expect(history.log.join("\n")).toContain("finds the lock held");
});

// The waiter can't tell the holder's restored lock from a stale client's. See `split-brain-check.ts`.
test.for([
  { host: 1, who: "has lost that server too" },
  { host: 2, who: "still reaches that server" },
])("a lock that is left on a wiped server costs at most its TTL if the waiter $who", async ({ host }) => {
  const [ttlMs, workMs] = [10_000, 15_000];
  const faults = [
    { fault: "data loss", servers: [0], forMs: 3, at: "call" },
    { fault: "lost requests", servers: [0], forMs: 60_000, at: "end" },
  ] as const;
  const history = await play({
    steps: [
      { call: "withLock", keys: ["a"], ttlMs, workMs, faults },
      { call: "acquire", keys: ["a"], workMs: 10, host, afterMs: 100 },
    ],
    servers: [{ kind: "scripted" }, { kind: "scripted" }, { kind: "scripted" }],
  });
  expect(violationsOf(history)).toEqual([]);
  const [holder, waiter] = history.holds;
  const delayMs = Number(waiter?.fromMs) - Number(holder?.releasedAtMs);
  expect(delayMs).toBeGreaterThan(ttlMs / 2);
  expect(delayMs).toBeLessThan(ttlMs);
});
