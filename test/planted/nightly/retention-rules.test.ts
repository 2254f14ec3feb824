/** Plants one bug for each rule about what is kept, and expects its test to find it. */
import { expect, test } from "vitest";
import { RETENTION_BUGS } from "../retention-bugs.js";
import { failedWith } from "../run-planted.js";

test.for(RETENTION_BUGS)("without the rule that $rule, a test fails", async ({ edit, seenBy }) => {
  expect(await failedWith([edit], [seenBy, "--bail=1"])).not.toEqual([]);
});
