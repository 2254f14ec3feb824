/** Plants one bug for each rule of scheduled jobs, and expects the worlds of `schedules.test.ts` or `requests.test.ts` to find it. */
import { expect, test } from "vitest";
import { FENCE_BUGS, REQUEST_BUGS, SCHEDULE_BUGS } from "../schedule-bugs.js";
import { failedWith } from "../run-planted.js";

const BUGS = [
  ...Object.entries(SCHEDULE_BUGS).map(([rule, edits]) => ({ rule, edits, seenBy: "schedules" })),
  ...Object.entries(REQUEST_BUGS).map(([rule, edits]) => ({ rule, edits, seenBy: "requests" })),
];

test.for(BUGS)("without the rule that $rule, the simulation of $seenBy fails", async ({ edits, seenBy }) => {
  const failed = await failedWith(edits, [`test/simulation/nightly/${seenBy}.test.ts`, "--bail=1"]);
  expect(failed).not.toEqual([]);
});

test.for(Object.entries(FENCE_BUGS))(
  "without the rule that %s, a forced release repeats a run",
  async ([, edits]) => {
    const failed = await failedWith(edits, ["test/unit/jobs/run/slow/start.test.ts", "--bail=1"]);
    expect(failed).not.toEqual([]);
  },
);
