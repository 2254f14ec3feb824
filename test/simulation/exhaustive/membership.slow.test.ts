/** The membership rules in every history of a small world. The nightly file has larger ones. */
import { expect, test } from "vitest";
import { hasTwoHolders, itKeepsThePromises } from "./promises.js";
import { search, type Bounds } from "./search.js";

itKeepsThePromises([
  { members: "A", hasSlowClient: true },
  { members: "ABC" },
  { members: "ABC", durable: "C" },
  { members: "ABC", wrong: "A" },
  { members: "ABC", wrong: "ABD", losses: 1 },
  { members: "ABC", wrong: "ADE" },
  { members: "A", changeTo: "B", durable: "AB" },
  { members: "A", changeTo: "B", durable: "AB", copies: { B: "A" } },
  { members: "A", changeTo: "BCD", durable: "ABCD", copies: { B: "A" } },
  { members: "A", changeTo: "a", durable: "A", isRenaming: true },
  { members: "ABC", changeTo: "abc", durable: "ABC", isRenaming: true },
]);

// These also show that the search can find two holders.
test.for<[string, Bounds]>([
  ["init runs after all servers have restarted", { members: "A", hasLateInit: true }],
  ["a server that two memberships share loses its record", { members: "ABC", wrong: "A", losses: 1 }],
])("a lock can have two holders if %s", ([, bounds]) => {
  expect(search(bounds, hasTwoHolders).history).toContain("A restarts empty");
});

test("a lock can have two holders if an operator renames a copy that nothing gives away", () => {
  const bounds = { members: "A", changeTo: "B", durable: "AB", copies: { B: "A" }, isRenaming: true };
  expect(search(bounds, hasTwoHolders).history).toContain("B is loaded from a backup of A");
});
