/** Plants one bug for each rule against overload, and expects the worlds of `overload.test.ts` to find it. */
import { expect, test } from "vitest";
import { OVERLOAD_BUGS } from "../../planted/overload-bugs.ts";
import { failedWith } from "../../tools/vitest/run-planted.ts";

const SIMULATION = "test/simulation/slow/overload.test.ts";

test.each(Object.entries(OVERLOAD_BUGS))(
  "without the rule that %s, the simulation fails",
  async (_, edits) => {
    expect(await failedWith(edits, [SIMULATION, "--bail=1"], { QUORUM_LOCK_NIGHTLY: "1" })).not.toEqual([]);
  },
);
