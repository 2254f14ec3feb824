/** The stamp rules in every history of a small world. `nightly/` has larger ones. */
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
]);

// These also show that the search can find two holders.
test.for<[string, Bounds]>([
  ["init runs after all servers have restarted", { list: "A", hasLateInit: true }],
  ["a server that two lists share loses its stamp", { list: "ABC", wrong: "A", losses: 1 }],
])("a lock can have two holders if %s", ([, bounds]) => {
  expect(search(bounds, hasTwoHolders).history).toContain("A restarts empty");
});
