import { describe, expect, test } from "vitest";
import { violationsOf } from "./properties.js";
import { itHoldsInRandomScenarios } from "./random.cases.js";
import { play } from "./world/play.js";

itHoldsInRandomScenarios("recipes", 100);
describe("in more scenarios", { tags: ["nightly"] }, () => itHoldsInRandomScenarios("recipes", 1_500));

// Random scenarios rarely get here.
test("a release may count a server that a second, shorter crash has brought back", async () => {
  const call = { call: "withPermit", workMs: 10, host: 1 } as const;
  const crash = { fault: "crash", servers: [0], at: "call" } as const;
  const history = await play({
    servers: [{ kind: "scripted" }, { kind: "scripted" }, { kind: "scripted" }],
    steps: [
      { ...call, faults: [{ ...crash, forMs: 3, delayMs: 8 }] },
      { ...call, afterMs: 1 },
      { ...call, faults: [{ ...crash, forMs: 19, request: 5 }] },
      call,
    ],
    firstMajority: 0,
    seed: 81,
  });
  expect(violationsOf(history)).toEqual([]);
});
