/** Plants one bug for each rule about stamps, and expects its incident to go wrong. */
import { expect, test } from "vitest";
import { failuresWith } from "../run-planted.js";
import { STAMP_BUGS } from "../stamp-bugs.js";

test.for(STAMP_BUGS)("without the rule that $without, a world goes wrong", async (bug) => {
  const failures = await failuresWith(bug.edits, ["test/simulation/restarts.test.ts", "-t", bug.incident]);
  expect(failures).toEqual([{ title: bug.incident, message: expect.stringContaining(bug.harm) }]);
});
