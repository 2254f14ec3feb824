import { expect, test } from "vitest";
import { readPostgresSql } from "../../../../src/guard/postgres/postgres-sql.js";
import {
  copyOf,
  hasRawSql,
  isPlainStatement,
  releasesSessionLock,
  takesSessionLock,
  textOf,
} from "../../../../src/guard/sql/statement.js";

test("finds the text in the arguments of both drivers", () => {
  expect(["a", { text: "b" }, { sql: "c" }, { text: 5 }, null].map(textOf)).toEqual(["a", "b", "c", "", ""]);
});

test.for([
  ["/* a */ update t SET a = 1;", true],
  ["SELECT 1; SELECT 2", false],
  ["CALL p()", false],
  ["SELECTED", false],
  [String.raw`SELECT 'a\''; COMMIT; -- '`, false],
] as const)("%j is one plain statement: %s", ([text, expected]) => {
  expect(isPlainStatement(readPostgresSql(text))).toBe(expected);
});

test.for([
  ["SELECT pg_advisory_lock(1)", "takes"],
  ["DO $$ BEGIN PERFORM pg_try_advisory_lock_shared (1); END $$", "takes"],
  ["select get_lock('a', 1)", "takes"],
  ["SELECT pg_advisory_unlock(1);", "releases"],
  ["SELECT pg_advisory_xact_lock(1)", "ignores"],
  ["SELECT pg_advisory_unlock(pay())", "ignores"],
  ["SELECT pg_advisory_unlock(1); DELETE FROM t", "ignores"],
] as const)("%j %s a session's lock", ([text, verb]) => {
  const sql = readPostgresSql(text);
  expect([takesSessionLock(sql), releasesSessionLock(sql)]).toEqual([verb === "takes", verb === "releases"]);
});

test("finds raw SQL at any depth of the values, even if they are circular", () => {
  const raw = { toSqlString: () => "1; COMMIT" };
  const circular: unknown[] = [Buffer.from("a"), null, "toSqlString"];
  circular.push(circular);

  expect(hasRawSql(["SELECT ?", circular])).toBe(false);
  for (const values of [raw, [[raw]], { a: raw }, new Map([["a", raw]]), new Set([raw])])
    expect(hasRawSql(["SELECT ?", circular, values])).toBe(true);
});

test("a copy keeps the rows of a bulk insert as they were, and leaves instances alone", () => {
  const [date, row] = [new Date(0), [1]];
  const copy = copyOf({ values: [[row], date] }) as { values: unknown[] };
  row[0] = 2;
  expect(copy).toEqual({ values: [[[1]], date] });
  expect(copy.values[1]).toBe(date);
});
