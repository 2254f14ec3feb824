import { describe, test } from "vitest";
import { fc } from "../../support/fast-check.js";

const NIGHTLY_SCENARIOS = 1_000;

/** Checks a property for a few scenarios by day, and for a thousand at night. */
export function itHolds<Scenario>(
  name: string,
  { scenario, byDay }: { readonly scenario: fc.Arbitrary<Scenario>; readonly byDay: number },
  check: (scenario: Scenario) => Promise<void>,
): void {
  const assert = (numRuns: number) => (): Promise<void> =>
    fc.assert(fc.asyncProperty(scenario, check), { numRuns, unbiased: true, includeErrorInReport: true });

  test(name, assert(byDay));
  describe("in more scenarios", { tags: ["nightly"] }, () => test(name, assert(NIGHTLY_SCENARIOS)));
}
