/** Larger worlds than those of `./membership.slow.test.ts`. */
import { itKeepsThePromises } from "./promises.js";

itKeepsThePromises([
  { members: "ABC", hasSlowClient: true },
  { members: "ABC", durable: "C", hasSlowClient: true },
  { members: "ABC", durable: "BC", hasSlowClient: true },
  { members: "ABCDE", durable: "E" },
  { members: "ABC", wrong: "BCD", durable: "C" },
  { members: "A", changeTo: "ABC", durable: "A" },
  { members: "ABC", changeTo: "D", durable: "D" },
  { members: "ABC", changeTo: "ABD" },
  { members: "ABC", changeTo: "ABD", durable: "ABCD" },
  { members: "ABC", changeTo: "ADE", durable: "ABCDE" },
  { members: "ABC", changeTo: "AD", durable: "ABCD", copies: { D: "B" } },
  { members: "ABC", changeTo: "abcD", durable: "ABCD", isRenaming: true },
]);
