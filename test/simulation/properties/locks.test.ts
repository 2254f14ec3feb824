import { describe, expect, test } from "vitest";
import { fc } from "../../support/fast-check.js";
import { violationsOf } from "./properties.js";
import { itHoldsInRandomScenarios } from "./random.cases.js";
import type { Step } from "./scenario.js";
import { report } from "./report.js";
import { play } from "./world/play.js";

itHoldsInRandomScenarios("locks", 300);
describe("in more scenarios", { tags: ["nightly"] }, () => itHoldsInRandomScenarios("locks", 5_000));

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
    seed: 901,
  });
  expect(violationsOf(history)).toEqual([]);
  expect(history.log.join("\n")).toContain("finds the lock held");
});

test.for([
  { host: 1, who: "has lost that server too" },
  { host: 2, who: "still reaches that server" },
])("a lock that is left on a wiped server delays no waiter that $who", async ({ host }) => {
  const faults = [
    { fault: "data loss", servers: [0], forMs: 3, at: "call" },
    { fault: "lost requests", servers: [0], forMs: 60_000, at: "end" },
  ] as const;
  const history = await play({
    steps: [
      { call: "withLock", keys: ["a"], workMs: 15_000, faults },
      { call: "acquire", keys: ["a"], workMs: 10, afterMs: 100, host },
    ],
    servers: [{ kind: "scripted" }, { kind: "scripted" }, { kind: "scripted" }],
  });
  expect(violationsOf(history)).toEqual([]);
  const [holder, waiter] = history.holds;
  expect(Number(waiter?.fromMs) - Number(holder?.releasedAtMs)).toBeLessThan(1_000);
});

test("locking resumes if all data is lost, and hosts then start one by one", async () => {
  const lossOfAll = { fault: "data loss", forMs: 782, at: "halfway" } as const;
  const partition = { fault: "partition", forMs: 55, at: "call", request: 3 } as const;
  const lossOfOne = { fault: "data loss", servers: [1], forMs: 3, at: "halfway", request: 1 } as const;
  const history = await play({
    steps: [
      { call: "withLock", keys: ["a"], workMs: 10, faults: [lossOfAll, partition] },
      { call: "acquire", keys: ["a"], workMs: 10, host: 2, afterMs: 980, faults: [lossOfOne] },
      { call: "forceRelease", key: "a" },
      { call: "acquire", keys: ["a", "b"], workMs: 10, host: 3 },
    ],
    servers: [{ kind: "compare-and-swap" }, { kind: "scripted" }, { kind: "scripted" }],
    seed: 879,
  });
  expect(violationsOf(history)).toEqual([]);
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
  const servers = [{ kind: "scripted" }, { kind: "compare-and-swap" }, { kind: "durable" }] as const;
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
