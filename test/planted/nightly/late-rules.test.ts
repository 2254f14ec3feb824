/** Removes each rule for requests that arrive late. Its scripted history must then fail. */
import { expect, test } from "vitest";
import { LATE_BUGS } from "../late-bugs.js";
import { failedWith } from "../run-planted.js";

const FILES = ["locker/vote/late-grants.test.ts", "unit/jobs/run/run-once.test.ts"];

test.each(LATE_BUGS)("without the rule that $without, a history fails", async ({ edits, history }) => {
  expect(await failedWith(edits, [...FILES, "-t", history])).toContain(history);
});
