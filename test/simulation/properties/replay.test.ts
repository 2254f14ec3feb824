/** Plays the scenario in `QL_SCENARIO`, which a failing property prints. */
import { expect, test } from "vitest";
import { violationsOf } from "./properties.js";
import type { Scenario } from "./scenario.js";
import { play } from "./world/play.js";

const given = process.env["QL_SCENARIO"];

test("the given scenario", async ({ skip }) => {
  skip(given === undefined, "QL_SCENARIO names no scenario to replay");
  const history = await play(JSON.parse(given ?? "") as Scenario);
  console.log(history.log.join("\n"));
  expect(violationsOf(history)).toEqual([]);
});

test("a scenario gives the same history again after it was printed", async () => {
  const scenario: Scenario = {
    servers: [{ kind: "scripted" }, { kind: "compare-and-swap" }, { kind: "durable", driftPpm: undefined }],
    steps: [
      {
        call: "withLock",
        keys: ["a"],
        workMs: 2_000,
        faults: [{ fault: "pause", at: "grant", forMs: 15_000 }],
      },
      { call: "withLock", keys: ["a"], host: 2, afterMs: 100 },
    ],
  };
  const { log, writes } = await play(scenario);
  expect(writes.slice(0, 4).map(({ isAccepted }) => isAccepted)).toEqual([true, true, true, false]);
  expect((await play(JSON.parse(JSON.stringify(scenario)) as Scenario)).log).toEqual(log);
});
