/**
 * The rules of the set of servers. Random worlds seldom meet the histories that need them. The specification and
 * attacks find those, and `change-servers.test.ts`, `reclaimed.test.ts` and `endpoint-lists.test.ts`
 * play them. Here each rule is left out, and
 * its history must fail.
 */
import { expect, test } from "vitest";
import { MEMBERSHIP_BUGS } from "../../../planted/membership-bugs.ts";
import { failedWith } from "../../../tools/vitest/run-planted.ts";

test.each(MEMBERSHIP_BUGS)("without the rule that $without, a history fails", async ({ edits, history }) => {
  const only = ["change-servers.test.ts", "reclaimed.test.ts", "endpoint-lists.test.ts", "-t", history];
  expect(await failedWith(edits, only)).toContain(history);
});
