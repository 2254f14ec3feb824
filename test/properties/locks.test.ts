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
