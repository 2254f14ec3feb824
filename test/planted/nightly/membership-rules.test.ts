/**
 * Shows that each membership rule is needed. Random simulations rarely reach the histories that need these
 * rules, so the unit tests in `FILES` script them. Here each rule is removed, and its history must fail.
 */
import { expect, test } from "vitest";
import { MEMBERSHIP_BUGS } from "../membership-bugs.js";
import { failedWith } from "../run-planted.js";

const FILES = [
  "admin/slow/change-servers.test.ts",
  "reclaimed.test.ts",
  "differing-settings.test.ts",
  "endpoint-lists.test.ts",
  "membership/addresses.test.ts",
  "membership-view.test.ts",
  "list-majority.test.ts",
  "split-votes.test.ts",
];

test.each(MEMBERSHIP_BUGS)("without the rule that $without, a history fails", async ({ edits, history }) => {
  const only = [...FILES, "-t", history];
  expect(await failedWith(edits, only)).toContain(history);
});
