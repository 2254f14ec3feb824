/** Clients with the same list, with none of the exceptions that `membership.test.ts` makes. */
import { expect, test } from "vitest";
import { hasTwoHolders } from "../promises.js";
import { search, type Bounds } from "../search.js";

test.for<Bounds>([
  { servers: "AB", lists: ["AB", "AB"], q: "cron", restarts: 2, steps: 8 },
  { servers: "AB", lists: ["AB", "ab"], q: "service", restarts: 0, swaps: 1, steps: 7 },
  { servers: "ABC", lists: ["ABC", "ABC"], q: "cron", restarts: 1, steps: 5 },
  { servers: "ABC", lists: ["ABC", "abc"], q: "cron", restarts: 0, swaps: 1, steps: 4 },
])("the same list never gives two holders: %j", (bounds) => {
  const { states, history } = search({ ...bounds, isHostile: true }, hasTwoHolders);
  expect(history).toBeUndefined();
  process.stdout.write(`figure: ${JSON.stringify(bounds)}: ${states} states\n`);
});
