/**
 * Plants every bug, and expects it to be caught. A test's name is its list, a colon and the bug's name:
 *
 *     npx vitest run test/mutants/mutants.nightly -t "^guards:"
 *     npx vitest run test/mutants/mutants.nightly -t "half a quarantine"
 */
import { describe, expect, test, vi } from "vitest";
import { describeWithTlc } from "../package/specification/run-spec.js";
import { PROPERTIES } from "../simulation/properties/properties.js";
import { CHECKERS } from "../simulation/checkers/all.js";
import { ALL_BUGS, LISTS } from "./all-bugs.js";
import type { Bug } from "./bug.js";
import { hunt } from "./runner.js";
import { MUTANTS, readFindings } from "./simulate.js";

vi.setConfig({ maxConcurrency: 3 });

for (const [list, bugs] of Object.entries(LISTS)) {
  describe(`${list}:`, () => itCatches(bugs.filter((bug) => !needsTlc(bug))));
  if (bugs.some(needsTlc)) await describeWithTlc(`${list}:`, () => itCatches(bugs.filter(needsTlc)));
}

describe("the lists", () => {
  test("give each bug its own name", () => {
    const names = ALL_BUGS.map(({ name }) => name);
    expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
  });

  test("have a bug for each property", () => {
    const violated = ALL_BUGS.flatMap(({ caughtBy }) =>
      caughtBy.kind === "property" ? caughtBy.property : [],
    );
    expect(new Set(violated)).toEqual(new Set(Object.keys(PROPERTIES)));
  });

  test("have a bug for each checker that no other checker sees", () => {
    const alone = MUTANTS.filter(({ isAlone, seenBy }) => isAlone && seenBy.length === 1);
    expect(new Set(alone.flatMap(({ seenBy }) => seenBy))).toEqual(new Set(Object.keys(CHECKERS)));
  });

  test("have at least 25 bugs for the simulation, each with a recorded finding within its budget", () => {
    const findings = readFindings(new URL("findings.json", import.meta.url));
    expect(MUTANTS.length).toBeGreaterThanOrEqual(25);
    expect(findings.map(({ name }) => name)).toEqual(MUTANTS.map(({ name }) => name));
    for (const { name, world, checker } of findings) {
      const mutant = MUTANTS.find((each) => each.name === name);
      expect(world).toBeLessThanOrEqual(mutant?.worlds ?? 0);
      expect(mutant?.seenBy).toContain(checker);
    }
  });
});

function itCatches(bugs: readonly Bug[]): void {
  for (const bug of bugs) {
    test.concurrent(bug.name, async () => {
      const { outcome, output } = await hunt(bug);
      expect(outcome, output).toBe("caught");
    });
  }
}

function needsTlc({ caughtBy }: Bug): boolean {
  return caughtBy.kind === "specification";
}
