/** Plants one bug for each rule of scheduled jobs, and expects the worlds of `schedules.test.ts` to find it. */
import { expect, test } from "vitest";
import { SCHEDULE_BUGS } from "../../planted/schedule-bugs.ts";
import { failedWith } from "../../tools/vitest/run-planted.ts";

const SIMULATION = "test/simulation/schedules.test.ts";

test.each(Object.entries(SCHEDULE_BUGS))(
  "without the rule that %s, the simulation fails",
  async (_, edits) => {
    const failed = await failedWith(edits, [SIMULATION, "--bail=1"], "core", {
      QUORUM_LOCK_SCHEDULE_WORLDS: "40",
    });
    expect(failed).not.toEqual([]);
  },
);
