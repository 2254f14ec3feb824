/** Removes each rule for requests that arrive late. Its scripted history must then fail. */
import { expect, test } from "vitest";
import { LATE_BUGS } from "../late-bugs.js";
import { failedWith } from "../run-planted.js";

const FILE = "locker/vote/late-grants.test.ts";

test.each(LATE_BUGS)("without the rule that $without, a history fails", async ({ edits, history }) => {
  expect(await failedWith(edits, [FILE, "-t", history])).toContain(history);
});
