/**
 * Jobs that run once: a scheduled time starts at most once, and so does a period. A time that nobody started has a
 * reason, and "already-ran" names a run that somebody started, or might have.
 */
import type { History, RunRecord, Violation } from "../history.js";
import { START_MS } from "../process.js";

/** The part of a period in which no second run may begin: that of the locker, less what clocks drift. */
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
      found(`${text(run)} was told of a run at ${lastMs - START_MS} ms that nobody started`);
    }
    if (lastMs !== undefined && run.scheduledMs !== undefined && lastMs < run.scheduledMs) {
      found(`${text(run)} was left out because of the run before it, at ${lastMs - START_MS} ms`);
    }
    if (
      assumptions.calm &&
      run.outcome !== undefined &&
      !["ran", "already-ran", "superseded"].includes(run.outcome)
    ) {
      found(`${text(run)} was left out, though nothing went wrong: ${run.outcome}`);
    }
  }
  return violations;
}

/** Whether `second` should have been left out because of `first`. */
function isSecond(first: Started, second: Started): boolean {
  if (second.key !== first.key || second.start.token <= first.start.token) return false;
  // A job that was interrupted may run again.
  if (first.job.ifInterrupted === "rerun" && first.outcome !== "ran") return false;
  if (first.scheduledMs !== undefined) return second.scheduledMs === first.scheduledMs;
  // A run is recorded after its host has the lock, and before the job starts, which a pause may delay.
  return second.start.atMs - first.start.lockedAtMs < PART_OF_PERIOD * first.job.everyMs;
}

/** Whether `told` may have been left out because of `run`, which started, or may have been recorded without that. */
function isOrMayBe(run: RunRecord, told: RunRecord, isCalm: boolean): boolean {
  if (run.key !== told.key) return false;
  const isNamed =
    run.scheduledMs === undefined ? isOfPeriod(run, told) : run.scheduledMs === told.lastRunAtMs;
  if (run.start !== undefined) return isNamed;
  if (isCalm || run.outcome === "already-ran") return false;
  // A host that does not know what was run leaves out all up to now.
  return isNamed || run.job.ifUnknown === "skip";
}

/**
 * A period more than it is. A host may be paused before it starts the job, and a backend that had not heard of a run
 * takes it for as much younger as it was told late.
 */
const MAX_PERIODS = 2;

/** The clock of a host names the run of a period, so that only true time tells whether it was the same period. */
function isOfPeriod({ start, calledAtMs, job }: RunRecord, told: RunRecord): boolean {
  return told.calledAtMs - (start?.atMs ?? calledAtMs) < MAX_PERIODS * job.everyMs;
}

function text({ key, client, scheduledMs, calledAtMs }: RunRecord): string {
  const which = scheduledMs === undefined ? "" : ` of ${scheduledMs - START_MS} ms`;
  return `${key}${which} on ${client}, called at ${calledAtMs.toFixed(3)} ms,`;
}
