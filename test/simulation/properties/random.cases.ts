/** fast-check draws scenarios, and shrinks the first one that violates a property. */
import { test } from "vitest";
import { fc } from "../../support/fast-check.js";
import { addToSummary } from "../../support/summary.js";
import { CALLS, scenarios } from "./generators.js";
import type { History } from "./history.js";
import { PROPERTIES, violationsOf, type Property } from "./properties.js";
import { report } from "./report.js";
import type { Scenario } from "./scenario.js";
import { play } from "./world/play.js";

export function itHoldsInRandomScenarios(calls: keyof typeof CALLS, numRuns: number): void {
  // With one seed, all properties get the same scenarios, and each is only played once.
  const { seed = Date.now() } = fc.readConfigureGlobal();
  const violated = new Map<string, readonly Property[]>();
  let playing: Promise<History> | undefined;
  const holds = async (property: Property, scenario: Scenario): Promise<boolean> => {
    const text = JSON.stringify(scenario);
    const known =
      violated.get(text) ?? violationsOf(await (playing = play(scenario))).map((each) => each.property);
    violated.set(text, known);
    return !known.includes(property);
  };

  test.for(Object.keys(PROPERTIES) as Property[])("%s", async (property) => {
    const {
      failed,
      counterexample,
      numRuns: played,
    } = await fc.check(
      fc.asyncProperty(scenarios(CALLS[calls]), (scenario) => holds(property, scenario)),
      // Without a bias, which would favor the smallest and the largest values.
      { numRuns, seed, unbiased: true },
    );
    if (!failed) return addToSummary("properties", `${property}: ${numRuns} with ${calls}`);

    // At its time limit, fast-check doesn't wait for the current scenario, and two scenarios can't share the
    // process.
    await Promise.allSettled([playing]);
    if (counterexample === null)
      throw new Error(`fast-check stopped after ${played} of ${numRuns} scenarios`);

    const history = await play(counterexample[0]);
    throw new Error(
      report(history, property, PROPERTIES[property](history)[0] ?? "the failure didn't repeat"),
    );
  });
}
