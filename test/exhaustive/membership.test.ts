/** The membership rules in every history of a small world. `nightly/` has larger ones. */
import { describe, expect, test } from "vitest";
import { hasTwoHolders, itKeepsThePromises } from "./promises.js";
import { search } from "./search.js";

itKeepsThePromises([
  { servers: "AB", lists: ["AB", "AB"], q: "cron", restarts: 2, ignoresList: true },
  { servers: "AB", lists: ["AB", "ab"], q: "service", restarts: 2, steps: 5 },
  { servers: "ABC", lists: ["ABC", "abc"], q: "cron", restarts: 1, steps: 4 },
  { servers: "AB", lists: ["AB", "AB"], q: "cron", restarts: 1, swaps: 1, interruptions: 1, steps: 4 },
]);

// These also show that the search can find two holders.
describe("assumption A6 is needed", () => {
  test("for different lists, if one client finds all of its servers empty", () => {
    const { history } = search(
      { servers: "ABC", lists: ["ABC", "A"], q: "cron", restarts: 0 },
      hasTwoHolders,
    );
    expect(history).toEqual([
      "a process with B locks another key",
      "P acquires, with replies from A, B",
      "P acquires, with replies from C, B",
      "Q acquires, with replies from A",
    ]);
  });
});

test.for([false, true])(
  "the majority of the list is needed if a holder misses the pause; ignored: %s",
  (ignoresList) => {
    const bounds = {
      servers: "AB",
      lists: ["AB", "AB"],
      q: "cron",
      restarts: 1,
      steps: 8,
      isHostile: true,
    } as const;
    const { history } = search({ ...bounds, ignoresList }, hasTwoHolders);
    expect(history !== undefined).toBe(ignoresList);
  },
);
