/** `npm run sim:mutants`: runs each mutant until the simulation sees it, or its budget is used up. */
import { readFileSync, writeFileSync } from "node:fs";
import type { Violation } from "../simulation/history.js";
import { ALL_BUGS } from "./all-bugs.js";
import type { Bug, BySimulation } from "./bug.js";
import { plant } from "./plant.js";
import { drawPlan } from "../simulation/plan.js";

/** A bug that the simulation must catch. */
type Mutant = Pick<Bug, "name" | "edits"> & BySimulation;

export const MUTANTS: readonly Mutant[] = ALL_BUGS.flatMap(({ name, edits, caughtBy }) =>
  caughtBy.kind === "simulation" ? { name, edits, ...caughtBy } : [],
);

/** Where a mutant was seen first, from seed 1 on. */
export interface Finding {
  readonly name: string;
  readonly world: number;
  readonly checker: string;
}

interface Found {
  readonly world: number;
  readonly violation: Violation;
  /** True if no other checker reports anything in that world. */
  readonly isAlone: boolean;
}

/** How a run against one mutant ended. */
export interface MutantOutcome {
  readonly mutant: Mutant;
  /** Undefined when it survived. */
  readonly found: Found | undefined;
  readonly worlds: number;
}

/** What to run. */
export interface MutantRun {
  readonly mutants: readonly Mutant[];
  /** Starts at the first seed instead of at the recorded finding. */
  readonly full: boolean;
  readonly findings: readonly Finding[];
}

/** Runs them one after the other. */
export async function* runMutants(run: MutantRun): AsyncGenerator<MutantOutcome> {
  for (const mutant of run.mutants) {
    const known = run.findings.find(({ name }) => name === mutant.name)?.world;
    yield await runMutant(mutant, run.full ? 1 : (known ?? 1));
  }
}

/** Runs one mutant from a seed on, for as many worlds as its budget has. */
async function runMutant(mutant: Mutant, first: number): Promise<MutantOutcome> {
  const { judge } = await plant(mutant);
  for (let seed = first; seed < first + mutant.worlds; seed++) {
    const { broken } = await judge(drawPlan(seed, mutant.profile));
    const violation = broken.find(({ checker }) => mutant.seenBy.includes(checker));
    if (violation === undefined) continue;
    const isAlone = broken.every(({ checker }) => checker === violation.checker);
    return { mutant, found: { world: seed, violation, isAlone }, worlds: seed - first + 1 };
  }
  return { mutant, found: undefined, worlds: mutant.worlds };
}

/** Reads the recorded findings. */
export function readFindings(file: URL): readonly Finding[] {
  const rows = JSON.parse(readFileSync(file, "utf8")) as readonly [string, number, string][];
  return rows.map(([name, world, checker]) => ({ name, world, checker }));
}

/** Replaces the findings of the mutants that ran from the first seed, in the order of the mutant list. */
export function writeFindings(file: URL, outcomes: readonly MutantOutcome[]): void {
  const before = new Map(readFindings(file).map((finding) => [finding.name, finding]));
  for (const { mutant, found } of outcomes) {
    if (found !== undefined) {
      before.set(mutant.name, { name: mutant.name, world: found.world, checker: found.violation.checker });
    }
  }
  const all = MUTANTS.flatMap(({ name }) => before.get(name) ?? []);
  writeFileSync(
    file,
    `[\n${all.map(({ name, world, checker }) => `  ${JSON.stringify([name, world, checker])}`).join(",\n")}\n]\n`,
  );
}
