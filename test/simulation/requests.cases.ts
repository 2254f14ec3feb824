/** Judges the worlds of `request-world.ts`. `planted/nightly/schedule-rules.test.ts` plants a bug for each rule, and expects it to be found here. */
import { expect, test } from "vitest";
import { deniesRun, JOB, runRequestWorld, type RequestIncident } from "./request-world.js";
import { PERIOD_MS } from "./schedule-world.js";
import { judgeRuns } from "./scheduled-runs.js";

/** The clocks of the operator and of a host are each up to a second off. */
const SKEW_MS = 2_000;

function violationsOf({ name, request, expected, started }: RequestIncident): readonly string[] {
  const { answer, sentMs, deadlineMs } = request;
  const [run] = started;
  const checks: Readonly<Record<string, boolean>> = {
    [`started ${started.length} runs`]: started.length > 1,
    "started a run after its deadline": run !== undefined && run.startMs > deadlineMs + SKEW_MS,
    "did not run": run === undefined && expected.startsWith("runs"),
    "took over 15 s": expected === "runs promptly" && run !== undefined && run.startMs > sentMs + 15_000,
    "has no result": expected === "runs promptly" && (answer === undefined || answer instanceof Error),
    ran: run !== undefined && expected === "does not run",
    "ran, although the operator was told otherwise": run !== undefined && deniesRun(answer),
    "has the wrong result": hasWrongResult(answer, run?.end?.hasFailed),
  };
  const told = answer instanceof Error ? answer.message : answer?.outcome;
  return Object.keys(checks)
    .filter((what) => checks[what])
    .map((what) => `${name}: the request ${what} (${told})`);
}

function hasWrongResult(
  answer: RequestIncident["request"]["answer"],
  hasFailed: boolean | undefined,
): boolean {
  if (answer === undefined || answer instanceof Error || answer.outcome === "interrupted") return false;
  return hasFailed !== (answer.outcome === "failed");
}

export function itJudgesRequestWorlds(worlds: number): void {
  test.each(Array.from({ length: worlds }, (_, i) => i + 1))(
    "in world %i, a request starts at most one run, in time and alone, and the operator learns the truth",
    async (seed) => {
      const { world, incidents } = await runRequestWorld(seed);
      const overlaps = judgeRuns(world.entries, { name: JOB, everyMs: PERIOD_MS }).wrong.filter((text) =>
        text.includes("overlapped"),
      );
      const internalErrors = world.entries.flatMap(({ warning = "" }) =>
        warning.includes("internal error") ? [warning] : [],
      );
      expect([...world.wrong, ...incidents.flatMap(violationsOf), ...overlaps, ...internalErrors]).toEqual(
        [],
      );
    },
  );
}
