/** Runs a world and reports its violations. */
import { CHECKERS } from "./checkers/all.js";
import { drive, type Drain } from "./drain.js";
import type { Violation } from "./history.js";
import type { TraceLine } from "./kernel.js";
import type { Plan } from "./plan.js";
import { PROFILES } from "./profiles.js";
import { runWorld, type Figures } from "./world.js";

/** A world that was run. */
export interface Judged {
  readonly figures: Figures;
  /** Violated guarantees. */
  readonly broken: readonly Violation[];
  /** Violations of guarantees that this profile doesn't make. */
  readonly excused: readonly Violation[];
}

/** How to judge. */
export interface JudgeOptions {
  readonly trace?: (line: TraceLine) => void;
  readonly drain?: Drain;
}

/** Runs the world of a plan, with all checkers. */
export async function judge(plan: Plan, options: JudgeOptions = {}): Promise<Judged> {
  const { history, figures } = await withoutStacks(options.trace === undefined, () =>
    drive(runWorld(plan, options.trace), options.drain),
  );
  const notPromised: readonly string[] = PROFILES[plan.profile].notPromised;
  const found = Object.values(CHECKERS).flatMap((check) => check(history));
  return {
    figures,
    broken: found.filter(({ promise }) => !notPromised.includes(promise)),
    excused: found.filter(({ promise }) => notPromised.includes(promise)),
  };
}

/** Worlds create thousands of errors a second, and their stack traces are only of interest when tracing. */
async function withoutStacks<T>(without: boolean, run: () => Promise<T>): Promise<T> {
  const before = Error.stackTraceLimit;
  if (without) Error.stackTraceLimit = 0;
  try {
    return await run();
  } finally {
    Error.stackTraceLimit = before;
  }
}
