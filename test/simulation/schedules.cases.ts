/**
 * Judges the worlds of `schedule-world.ts`. `planted/nightly/schedule-rules.test.ts` plants a bug for each
 * rule, and expects it to be found here.
 */
import { expect, test } from "vitest";
import {
  INCIDENT_NAMES,
  JOB_NAMES,
  JOBS,
  PERIOD_MS,
  RETRY_DELAY_MS,
  runWorld,
  type JobName,
  type World,
} from "./schedule-world.js";
import { attemptsOf, judgeRuns, reportedTimes, type Attempt } from "./scheduled-runs.js";

const PERIODS_PER_WORLD = 25;

function violationsOf({ entries, expectations }: World, name: JobName): readonly string[] {
  const { retries } = JOBS[name];
  const job = { name, everyMs: PERIOD_MS, retries };
  const attempts = attemptsOf(entries, name);
  const reported = reportedTimes(entries, job);

  const wrong = [...judgeRuns(entries, job).wrong];
  if (attempts.some(({ scheduledMs }) => scheduledMs % PERIOD_MS !== 0))
    wrong.push(`a rollout started ${name}`);

  for (const [dueMs, { incident, expected }] of expectations) {
    const own = attempts.filter(({ scheduledMs }) => scheduledMs === dueMs);
    const complain = (what: string): number =>
      wrong.push(`${incident}: ${name} of ${new Date(dueMs).toISOString()} ${what}`);

    if (expected === "runs-if-repeatable" && retries > 0 && own.length === 0) complain("did not run");
    if (expected === "runs" && own.length === 0) complain("did not run");
    if (expected === "retried" && retries > 0 && own.length < 2) complain("was not retried");
    if (expected === "retried" && retries === 0 && !reported.has(dueMs)) complain("ended unreported");

    const isRepeated = own.slice(0, -1).some(({ end }) => end?.hasFailed === false && !end.hasLostLock);
    if (expected === "runs" && isRepeated) complain("started again after it had succeeded");

    for (const [i, retry] of own.slice(1).entries()) {
      const { token, end } = own[i] as Attempt;
      if (expected !== "runs" && expected !== "retried") continue;
      if (Number.parseInt(retry.token) <= Number.parseInt(token))
        complain("was retried without a higher token");
      // The hosts' clocks differ a little.
      const isRecorded = end?.hasFailed === true && !end.hasLostLock;
      if (isRecorded && retry.startMs - end.atMs < RETRY_DELAY_MS - 1_000) complain("was retried too early");
    }
  }
  return wrong;
}

export function itJudgesScheduleWorlds(worlds: number): void {
  const seeds = Array.from({ length: worlds }, (_, i) => i + 1);
  const seen = { incidents: new Set<string>(), scheduled: 0 };

  test.each(seeds)(
    "in world %i, no scheduled time starts twice, is lost needlessly or is skipped silently",
    async (seed) => {
      const world = await runWorld(seed, PERIODS_PER_WORLD);
      const internalErrors = world.entries.flatMap(({ warning = "" }) =>
        warning.includes("internal error") ? [warning] : [],
      );
      expect([
        ...world.wrong,
        ...internalErrors,
        ...JOB_NAMES.flatMap((name) => violationsOf(world, name)),
      ]).toEqual([]);

      for (const { incident } of world.expectations.values()) seen.incidents.add(incident);
      seen.scheduled += world.expectations.size * JOB_NAMES.length;
    },
  );

  test("the worlds have covered most incidents and all their scheduled times", () => {
    expect(seen.incidents.size).toBeGreaterThanOrEqual(worlds < 20 ? 20 : INCIDENT_NAMES.length);
    expect(seen.scheduled).toBeGreaterThanOrEqual(worlds * PERIODS_PER_WORLD * JOB_NAMES.length);
  });
}
