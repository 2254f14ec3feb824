/**
 * When only the membership changes, every job must get its lock, and a periodic job must run once per period.
 */
import type { History, Violation } from "../history.js";

export function checkWaits({ judged, refusals }: History): readonly Violation[] {
  if (judged.grants !== true) return [];
  return [...refusals].map(([code, count]) => ({
    checker: "waits",
    what: `${count} attempts ended without a lock: ${code}`,
  }));
}

/** `runOnce` lets a run start a little early, and a busy process starts the job late. */
const PART_OF_PERIOD = 0.85;
/** A host may die between the record of its run and the job, which is made up for in the next period. */
const MAX_PERIODS = 2.5;

export function checkPeriod({ judged: { everyMs }, runs }: History): readonly Violation[] {
  if (everyMs === undefined) return [];
  if (runs.length === 0) return [{ checker: "period", what: "the periodic job never ran" }];
  return runs.slice(1).flatMap(({ client, atMs }, i) => {
    const before = runs[i] as (typeof runs)[0];
    const apartMs = atMs - before.atMs;
    if (apartMs >= PART_OF_PERIOD * everyMs && apartMs <= MAX_PERIODS * everyMs) return [];
    const what = `the periodic job ran on ${client} ${apartMs.toFixed(0)} ms after the run on ${before.client}`;
    return [{ checker: "period", what }];
  });
}
