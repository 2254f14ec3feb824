/**
 * Plants one bug for each rule of scheduled jobs, and expects the worlds of `schedules.test.ts` to find it.
 */
import { expect, test } from "vitest";
import { FENCE_BUGS, SCHEDULE_BUGS } from "../schedule-bugs.js";
import { failedWith } from "../run-planted.js";

test.for(Object.entries(SCHEDULE_BUGS))(
  "without the rule that %s, the simulation fails",
  async ([, edits]) => {
    const failed = await failedWith(edits, ["test/simulation/nightly/schedules.test.ts", "--bail=1"]);
    expect(failed).not.toEqual([]);
  },
);

test.for(Object.entries(FENCE_BUGS))(
  "without the rule that %s, a forced release repeats a run",
  async ([, edits]) => {
    const failed = await failedWith(edits, ["test/unit/jobs/run/slow/start.test.ts", "--bail=1"]);
    expect(failed).not.toEqual([]);
  },
);
