/**
 * What a scheduled job is told about its run. An incremental job processes the time from `previousMs` to
 * `scheduledMs`, so `previousMs` may be too early, which repeats some work, but never too late, which would
 * lose data.
 */
import {
  attemptsStarted,
  givenMs,
  isPremature,
  knownRuns,
  type JobRecord,
  type RunEntry,
  type RunInputs,
} from "./job-record.js";

/** A retry or a repeat gets the inputs of the original run. */
export function inputsFor(record: JobRecord, scheduledMs: number): RunInputs {
  const runs = knownRuns(record);
  const original = runs.find((run) => givenMs(run) === scheduledMs && attemptsStarted(run) > 0);
  if (original !== undefined) return { scheduledMs, previousMs: original.previousMs };

  // Each run passes on its own `previousMs`, so a success is remembered after it has left the history.
  const earlier = runs
    .flatMap((run) => [succeededForMs(run), run.previousMs])
    .filter((ms): ms is number => ms !== undefined && ms < scheduledMs);
  return { scheduledMs, previousMs: earlier.length === 0 ? undefined : Math.max(...earlier) };
}

function succeededForMs(run: RunEntry): number | undefined {
  return run.outcome === "succeeded" && !isPremature(run) ? givenMs(run) : undefined;
}
