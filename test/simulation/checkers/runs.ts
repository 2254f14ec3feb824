/**
 * Checks run-once jobs. Each scheduled time and each period starts at most once. A time is never skipped
 * without a reason, and "already-ran" names a run that started, or may have started.
 */
import type { History, RunRecord, Violation } from "../history.js";
import { START_MS } from "../process.js";

/**
 * The fraction of a period in which no second run may start: the locker's own fraction, minus clock drift.
 */
const PART_OF_PERIOD = 0.88;

type Started = RunRecord & { readonly start: NonNullable<RunRecord["start"]> };

export function checkRuns({ runs, assumptions }: History): readonly Violation[] {
  const violations: Violation[] = [];
  const found = (what: string): void => {
    violations.push({ checker: "runs", promise: "runs once", what });
  };
  const started = runs.filter((run): run is Started => run.start !== undefined);
  for (const first of started) {
    const again = started.find((second) => isSecond(first, second));
    if (again !== undefined) found(`${text(again)} started, though ${text(first)} had`);
  }
  for (const run of runs) {
    const lastMs = run.lastRunAtMs;
    if (lastMs !== undefined && !runs.some((each) => isOrMayBe(each, run, assumptions.calm))) {
      found(`${text(run)} was given a last run at ${lastMs - START_MS} ms that never started`);
    }
    if (lastMs !== undefined && run.scheduledMs !== undefined && lastMs < run.scheduledMs) {
      found(`${text(run)} was skipped because of the previous run, at ${lastMs - START_MS} ms`);
    }
    if (
      assumptions.calm &&
      run.outcome !== undefined &&
      !["ran", "already-ran", "superseded"].includes(run.outcome)
    ) {
      found(`${text(run)} was skipped, though nothing went wrong: ${run.outcome}`);
    }
  }
  return violations;
}

/** Whether `second` should have been skipped because of `first`. */
function isSecond(first: Started, second: Started): boolean {
  if (second.key !== first.key || second.start.token <= first.start.token) return false;
  // A job that was interrupted may run again.
  if (first.job.retries > 0 && first.outcome !== "ran") return false;
  if (first.scheduledMs !== undefined) return second.scheduledMs === first.scheduledMs;
  // A run is recorded after its host has the lock, and before the job starts, which a pause may delay.
  return second.start.atMs - first.start.lockedAtMs < PART_OF_PERIOD * first.job.everyMs;
}

/**
 * Whether `skipped` can be explained by `run`, which either started or may have been recorded without
 * starting.
 */
function isOrMayBe(run: RunRecord, skipped: RunRecord, isCalm: boolean): boolean {
  if (run.key !== skipped.key) return false;
  const isNamed =
    run.scheduledMs === undefined ? isOfPeriod(run, skipped) : run.scheduledMs === skipped.lastRunAtMs;
  if (run.start !== undefined) return isNamed;
  if (isCalm || run.outcome === "already-ran") return false;
  // A host that doesn't know which times have run skips all times up to now.
  return isNamed || run.job.ifUnknown === "skip";
}

/**
 * Allows one extra period. A host may be paused before it starts the job, and a backend that learns of a run
 * late underestimates its age by that delay.
 */
const MAX_PERIODS = 2;

/**
 * A periodic run is identified by the host's clock, so only true time can show whether two runs share a
 * period.
 */
function isOfPeriod({ start, calledAtMs, job }: RunRecord, skipped: RunRecord): boolean {
  return skipped.calledAtMs - (start?.atMs ?? calledAtMs) < MAX_PERIODS * job.everyMs;
}

function text({ key, client, scheduledMs, calledAtMs }: RunRecord): string {
  const which = scheduledMs === undefined ? "" : ` of ${scheduledMs - START_MS} ms`;
  return `${key}${which} on ${client}, called at ${calledAtMs.toFixed(3)} ms,`;
}
