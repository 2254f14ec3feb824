/** The options that many adapters share. */
import { expect, test } from "vitest";
import { readOptions } from "../../../../src/backends/shared/read-options.js";

const DEFAULTS = { name: "a", prefix: "ql", maxConnections: 4, durable: false };
const read = (given: object): unknown => readOptions("redis", given, DEFAULTS as never);

test("an option that is omitted or undefined gets its default", () => {
  expect(read({ name: undefined, maxConnections: 1 })).toEqual({
    ...DEFAULTS,
    name: "redis:a",
    maxConnections: 1,
  });
});

test.each([
  ...["", null, 5].flatMap((wrong) => [{ name: wrong }, { prefix: wrong }]),
  ...[0, -1, 1.5, Number.NaN, "5"].map((wrong) => ({ maxConnections: wrong })),
  { durable: "yes" },
  { durable: null },
  { Durable: true },
])("%o is refused", (wrong) => {
  expect(() => read(wrong)).toThrow(expect.objectContaining({ code: "INVALID_OPTION" }));
});
