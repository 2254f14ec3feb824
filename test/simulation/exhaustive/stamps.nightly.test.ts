/** Larger worlds than those of `./stamps.slow.test.ts`. */
import { itKeepsThePromises } from "./promises.js";

itKeepsThePromises([
  { list: "ABC", hasSlowClient: true },
  { list: "ABC", durable: "C", hasSlowClient: true },
  { list: "ABCDE", durable: "E" },
  { list: "ABC", wrong: "BCD", durable: "C" },
  { list: "A", changeTo: "ABC", durable: "A" },
  { list: "ABC", changeTo: "D", durable: "D" },
  { list: "ABC", changeTo: "ABD" },
  { list: "ABC", changeTo: "ADE", durable: "ABCDE" },
  { list: "ABC", changeTo: "AD", durable: "ABCD", copies: { D: "B" } },
  { list: "ABC", changeTo: "abcD", durable: "ABCD", isRenaming: true },
]);
