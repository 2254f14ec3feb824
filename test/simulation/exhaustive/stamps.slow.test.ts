/** The stamp rules in every history of a small world. The nightly file has larger ones. */
import { expect, test } from "vitest";
import { hasTwoHolders, itKeepsThePromises } from "./promises.js";
import { search, type Bounds } from "./search.js";

itKeepsThePromises([
  { list: "A", hasSlowClient: true },
  { list: "ABC" },
  { list: "ABC", durable: "C" },
  { list: "ABC", durable: "BC", hasSlowClient: true },
  { list: "ABC", wrong: "A" },
  { list: "ABC", wrong: "ABD", losses: 1 },
  { list: "ABC", wrong: "ADE" },
  { list: "A", changeTo: "B", durable: "AB" },
  { list: "ABC", changeTo: "ABD", durable: "ABCD" },
  { list: "A", changeTo: "B", durable: "AB", copies: { B: "A" } },
  { list: "A", changeTo: "BCD", durable: "ABCD", copies: { B: "A" } },
  { list: "A", changeTo: "a", durable: "A", isRenaming: true },
  { list: "ABC", changeTo: "abc", durable: "ABC", isRenaming: true },
]);

// These also show that the search can find two holders.
test.for<[string, Bounds]>([
  ["init runs after all servers have restarted", { list: "A", hasLateInit: true }],
  ["a server that two lists share loses its stamp", { list: "ABC", wrong: "A", losses: 1 }],
])("a lock can have two holders if %s", ([, bounds]) => {
  expect(search(bounds, hasTwoHolders).history).toContain("A restarts empty");
});

test("a lock can have two holders if an operator renames a copy that nothing gives away", () => {
  const bounds = { list: "A", changeTo: "B", durable: "AB", copies: { B: "A" }, isRenaming: true };
  expect(search(bounds, hasTwoHolders).history).toContain("B is loaded from a backup of A");
});
