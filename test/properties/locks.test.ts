import { expect, test } from "vitest";
import { fc } from "../tools/fast-check.js";
import { PROPERTIES, violationsOf } from "./properties.js";
import { itHoldsInRandomScenarios } from "./random.cases.js";
import type { Step } from "./scenario.js";
import { report } from "./report.js";
import type { Scenario } from "./scenario.js";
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

const [TTL_MS, WORK_MS] = [10_000, 15_000];

/** The waiter can't tell the holder's restored lock from a stale client's. See `split-brain-check.ts`. */
function lockOnWipedServer(waiter: { readonly host: number; readonly waitMs?: number }): Scenario {
  const faults = [
    { fault: "data loss", servers: [0], forMs: 3, at: "call" },
    { fault: "lost requests", servers: [0], forMs: 60_000, at: "end" },
  ] as const;
  return {
    steps: [
      { call: "withLock", keys: ["a"], ttlMs: TTL_MS, workMs: WORK_MS, faults },
      { call: "acquire", keys: ["a"], workMs: 10, afterMs: 100, ...waiter },
    ],
    servers: [{ kind: "scripted" }, { kind: "scripted" }, { kind: "scripted" }],
  };
}

test.for([
  { host: 1, who: "has lost that server too" },
  { host: 2, who: "still reaches that server" },
])("a lock that is left on a wiped server costs at most its TTL if the waiter $who", async ({ host }) => {
  const history = await play(lockOnWipedServer({ host }));
  expect(violationsOf(history)).toEqual([]);
  const [holder, waiter] = history.holds;
  const delayMs = Number(waiter?.fromMs) - Number(holder?.releasedAtMs);
  expect(delayMs).toBeGreaterThan(TTL_MS / 2);
  expect(delayMs).toBeLessThan(TTL_MS);
});

test("a shorter wait for that lock may end without a quorum, but only soon after such a loss", async () => {
  const history = await play(lockOnWipedServer({ host: 1, waitMs: WORK_MS + 100 }));
  const waiter = history.calls[1] ?? expect.fail("no second call");
  expect(waiter.outcome).toBe("NO_QUORUM");
  expect(violationsOf(history)).toEqual([]);

  const progress = PROPERTIES["a majority is enough to make progress"];
  for (const fault of history.faults) expect(progress({ ...history, faults: [fault] })).toHaveLength(1);
  expect(progress({ ...history, holds: [] })).toHaveLength(1);
  expect(
    progress({ ...history, calls: [{ ...waiter, endedAtMs: Number(waiter.endedAtMs) + 45_000 }] }),
  ).toHaveLength(1);
});

// Random scenarios rarely have a short lock beside one dead server, and no other fault.
test("a short lock is released while one server is down", async () => {
  const server = fc.record({ kind: fc.constantFrom("scripted", "durable", "compare-and-swap") });
  const fault = fc.record({
    fault: fc.constantFrom("crash", "data loss", "freeze"),
    servers: fc.tuple(fc.nat(2)),
    at: fc.constantFrom("call", "end"),
    forMs: fc.constant(5_000),
  });
  const property = fc.asyncProperty(
    fc.tuple(server, server, server),
    fault,
    fc.nat(),
    async (servers, each, seed) => {
      const history = await play({
        steps: [{ call: "acquire", keys: ["a"], workMs: 50, faults: [each] }],
        servers,
        seed,
      });
      const [violation] = violationsOf(history);
      if (violation !== undefined) throw new Error(report(history, violation.property, violation.what));
    },
  );
  await fc.assert(property, { numRuns: 30, includeErrorInReport: true });
});

// Random scenarios rarely have several waiters on servers like Redis, memcached and etcd.
test("the properties hold for a busy key if its waiters only use one server's queue", async () => {
  const servers = [{ kind: "scripted" }, { kind: "compare-and-swap" }, { kind: "costly queue" }] as const;
  const fault = fc.record({
    fault: fc.constantFrom("crash", "data loss", "freeze"),
    servers: fc.tuple(fc.nat(2)),
    at: fc.constantFrom("call", "grant", "end"),
    forMs: fc.constant(5_000),
  });
  const property = fc.asyncProperty(fault, fc.nat(5), fc.nat(), async (each, faultyStep, seed) => {
    const steps = [1, 2, 3, 1, 2, 3].map((host, i): Step => {
      const faults = i === faultyStep ? [each] : [];
      return { call: "withLock", keys: ["a"], workMs: 50, host, afterMs: 30, faults };
    });
    const history = await play({ steps, servers, seed, maxHopMs: 1 });
    const [violation] = violationsOf(history);
    if (violation !== undefined) throw new Error(report(history, violation.property, violation.what));
  });
  await fc.assert(property, { numRuns: 20, includeErrorInReport: true });
});
