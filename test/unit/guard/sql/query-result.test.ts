import { expect, test } from "vitest";
import { COUNT_LABEL, labeledIn, resultOf, tableIn } from "../../../../src/guard/sql/query-result.js";
import { fc } from "../../../support/fast-check.js";

/** Up to four layers of rows, arrays and objects, each with other members too. */
const layers = fc.array(
  fc.constantFrom<(inner: unknown) => unknown>(
    (inner) => [inner],
    (inner) => [null, inner, []],
    (inner) => ({ command: "SELECT", rowCount: 1, rows: inner }),
  ),
  { maxLength: 4 },
);

test("finds a labeled column in any driver's result, as text or as bytes", () => {
  fc.assert(
    fc.property(fc.string({ unit: "binary" }), fc.boolean(), layers, (text, asBytes, wraps) => {
      const column = asBytes ? Buffer.from(COUNT_LABEL + text) : COUNT_LABEL + text;
      expect(
        labeledIn(
          wraps.reduce<unknown>((inner, wrap) => wrap(inner), column),
          COUNT_LABEL,
        ),
      ).toBe(text);
    }),
  );
});

test("a statement that only mentions the label is no result, and a circular object is searched to an end", () => {
  const builder: Record<string, unknown> = { sql: `SELECT concat('${COUNT_LABEL}', 1)` };
  builder["self"] = builder;
  expect(labeledIn(builder, COUNT_LABEL)).toBeUndefined();
});

test.for([
  ["our table shop.marks", { name: "shop.marks", isOurs: true }],
  ["other table our table.marks", { name: "our table.marks", isOurs: false }],
  ["your table shop.marks", undefined],
])("reads %j as the table %j", ([found, expected]) => {
  expect(tableIn({ rows: [{ found }] })).toEqual(expected);
});

test("throws an error that a wrapper returns as a value", async () => {
  const error = new Error("stale");
  for (const result of [error, { error }, [error, []]])
    await expect(resultOf("check", { query: async () => result }, "SELECT 1")).rejects.toBe(error);
});

test.for([{ query: async () => undefined }, { query: async () => null }, {}, undefined])(
  "refuses a wrapper that returns no result: %o",
  async (tx) => {
    await expect(resultOf("check", tx as never, "SELECT 1")).rejects.toMatchObject({
      code: "INVALID_OPTION",
    });
  },
);
