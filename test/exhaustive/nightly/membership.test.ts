/** Larger worlds than those of `../membership.test.ts`. */
import { expect, test } from "vitest";
import { EXHAUSTIVE_BUGS } from "../../planted/membership-bugs.js";
import { failedWith } from "../../planted/run-planted.js";
import { itKeepsThePromises } from "../promises.js";

itKeepsThePromises([
  { servers: "AB", lists: ["AB", "ab"], q: "cron", restarts: 3 },
  { servers: "AB", lists: ["AB", "AB"], q: "cron", restarts: 3 },
  { servers: "AB", lists: ["AB", "AB"], q: "service", restarts: 2, steps: 9 },
  { servers: "AB", lists: ["AB", "AB"], q: "cron", restarts: 1, swaps: 1 },
  { servers: "AB", lists: ["AB", "AB"], q: "cron", restarts: 1, interruptions: 1 },
]);

test.for(EXHAUSTIVE_BUGS)("without $without, the small search fails", async ({ edits }) => {
  const failed = await failedWith(edits, [
    "test/exhaustive/membership.test.ts",
    "--bail",
    "1",
    "-t",
    "identical lists",
  ]);
  expect(failed).not.toEqual([]);
});
