import { describe, onTestFinished, test } from "vitest";
import { fc } from "../../support/fast-check.js";

interface Scenarios<Scenario> {
  readonly scenario: fc.Arbitrary<Scenario>;
  readonly byDay: number;
  /** Default 1,000. */
  readonly atNight?: number;
}

/** Checks a property for a few scenarios by day, and for many at night. */
export function itHolds<Scenario>(
  name: string,
  { scenario, byDay, atNight = 1_000 }: Scenarios<Scenario>,
  check: (scenario: Scenario) => Promise<void>,
): void {
  const assert = (numRuns: number) => (): Promise<void> => {
    // Refused attempts create thousands of errors, and nobody reads their stacks.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    onTestFinished(() => void (Error.stackTraceLimit = stackTraceLimit));

    const property = fc.asyncProperty(scenario, check);
    return fc.assert(property, { numRuns, unbiased: true, includeErrorInReport: true });
  };

  test(name, assert(byDay));
  describe("in more scenarios", { tags: ["nightly"] }, () => test(name, assert(atNight)));
}
