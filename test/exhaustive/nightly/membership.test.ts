/** Larger worlds than those of `../membership.test.ts`. */
import { expect, test } from "vitest";
import { failedWith } from "../../tools/vitest/run-planted.ts";
import { itKeepsThePromises } from "../promises.ts";

itKeepsThePromises([
  { servers: "AB", lists: ["AB", "ab"], q: "cron", restarts: 3 },
  { servers: "AB", lists: ["AB", "AB"], q: "cron", restarts: 3 },
  { servers: "AB", lists: ["AB", "AB"], q: "service", restarts: 2, steps: 9 },
  { servers: "ABC", lists: ["AB", "ab"], q: "cron", restarts: 2, steps: 8 },
  { servers: "ABC", lists: ["ABC", "ABC"], q: "cron", restarts: 2, steps: 7 },
  { servers: "ABC", lists: ["abc", "ABC"], q: "cron", restarts: 2, steps: 7 },
]);

test.for([
  ["the pause", "reply.askedAt < reply.pauseEndsAt", "false"],
  ["the pin", "(stays && view.isPinned) || mayPin(membership, endpoints)", "false"],
  ["the join rule", 'if (isForeign(membership, endpoint, endpoints)) return "foreign";', ""],
  ["the presumption about aliases", "silent.length <= unaccounted", "false"],
] as const)("without %s, the small search fails", async ([, find, put]) => {
  const edits = [{ file: "src/protocol/membership-view", find, put }];
  const failed = await failedWith(edits, ["test/exhaustive", "--bail", "1", "-t", "identical lists"], "rest");
  expect(failed).not.toEqual([]);
});
