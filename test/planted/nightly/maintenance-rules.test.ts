/**
 * Plants one bug for each rule about restarts and failovers, and expects the maintenance worlds to find it.
 */
import { expect, test } from "vitest";
import { MAINTENANCE_BUGS } from "../maintenance-bugs.js";
import { failedWith } from "../run-planted.js";

test.for(Object.entries(MAINTENANCE_BUGS))("a world goes wrong if %s", async ([, edits]) => {
  const only = ["test/simulation/slow/maintenance.test.ts", "--mode=nightly", "--bail=1"];
  expect(await failedWith(edits, only)).not.toEqual([]);
});
