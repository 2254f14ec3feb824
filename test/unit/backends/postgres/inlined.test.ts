import { expect, test } from "vitest";
import { inlined } from "../../../../src/backends/postgres/inlined.js";

test("each parameter is replaced by a quoted literal", () => {
  const text = 'SELECT $1, $2, $10 FROM "locks$1"';
  const values = ["it's", "back\\slash' OR 1", 3, 4, 5, 6, 7, 8, 9, "$1"];
  expect(inlined(text, values)).toBe(`SELECT E'it''s', E'back\\\\slash'' OR 1', E'$1' FROM "locks$1"`);
});

test("bytes become digits, and elements of arrays are quoted", () => {
  expect(inlined("$1", [Buffer.from("a'")])).toBe(String.raw`E'\\x6127'`);
  expect(inlined("$1", [[Buffer.from("a"), Buffer.from("")]])).toBe(String.raw`E'{"\\\\x61","\\\\x"}'`);
  expect(inlined("$1", [['a"b', "c,d"]])).toBe(String.raw`E'{"a\\"b","c,d"}'`);
  expect(inlined("$1", [[1, 2]])).toBe(`E'{"1","2"}'`);
});

test("nothing is NULL, also in an array", () => {
  expect(inlined("$1, $2", [null, ["a", null]])).toBe(`NULL, E'{"a",NULL}'`);
});
