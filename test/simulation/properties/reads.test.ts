/** The scenarios in which a wrong answer is likeliest. Random ones are too slow for CI, and run at night. */
import { describe, expect, test } from "vitest";
import { violationsOf } from "./properties.js";
import { itHoldsInRandomScenarios } from "./random.cases.js";
import { report } from "./report.js";
import type { TimedFault } from "./scenario.js";
import { play } from "./world/play.js";

describe("in random scenarios", { tags: ["nightly"] }, () => itHoldsInRandomScenarios("reads", 500));

const MISSES_THE_THIRD: TimedFault = { fault: "lost requests", servers: [2], forMs: 20_000, at: "call" };

test.for<[string, TimedFault]>([
  ["crashes", { fault: "crash", servers: [0], forMs: 20_000, at: "grant" }],
  ["freezes", { fault: "freeze", servers: [0], forMs: 20_000, at: "grant" }],
  ["loses its data", { fault: "data loss", servers: [0], forMs: 3, at: "grant" }],
])("a server of a bare majority %s", async ([, fault]) => {
  const history = await play({
    servers: [{ kind: "scripted" }, { kind: "durable" }, { kind: "compare-and-swap" }],
    steps: [
      { call: "acquire", keys: ["a"], ttlMs: 10_000, workMs: 8_000, faults: [MISSES_THE_THIRD, fault] },
      { call: "isLocked", key: "a", workMs: 8_000, host: 2 },
      { call: "getHolder", key: "a", workMs: 8_000, host: 3 },
    ],
  });
  const [violation] = violationsOf(history);
  if (violation !== undefined) throw new Error(report(history, violation.property, violation.what));
  expect(history.answers.filter(({ outcome }) => outcome === "locked").length).toBeGreaterThan(10);
});
