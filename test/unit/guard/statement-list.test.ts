import { expect, test } from "vitest";
import { mysqlStatements, postgresStatements } from "../../../src/guard/statement-list.js";

const keywords = (statements: readonly string[]): string =>
  statements.flatMap((each) => /^\w+/.exec(each)?.[0] ?? []).join(" ");

test.each([
  ["SELECT 1;", "SELECT"],
  ["SET a = 'b';\nBEGIN;\nUPDATE t SET c = 1;\n-- done\nCOMMIT;\n", "SET BEGIN UPDATE COMMIT"],
  [`SELECT 'a; COMMIT', 'it''s; END', "b; COMMIT"; END`, "SELECT END"],
  [String.raw`SELECT 'a\'; COMMIT; SELECT 'b'`, "SELECT COMMIT SELECT"],
  [String.raw`SELECT E'a''\'; COMMIT', e'\\'; END`, "SELECT END"],
  [String.raw`SELECT name'a\'; COMMIT; SELECT 'b'`, "SELECT COMMIT SELECT"],
  ["DO $$ BEGIN PERFORM 1; END; $$; DO $é$ BEGIN PERFORM $$a$$; END $é$; COMMIT", "DO DO COMMIT"],
  ["SELECT a$$, $1; COMMIT; SELECT b$$", "SELECT COMMIT SELECT"],
  ["SELECT 1 /* it's /* nested */; COMMIT */; -- it's\nEND; SELECT 'a'", "SELECT END SELECT"],
  ["SELECT a # b; COMMIT", "SELECT COMMIT"],
  ["CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; SELECT 2; END; END", "CREATE SELECT END"],
  ["CREATE PROCEDURE p() BEGIN ATOMIC END; END", "CREATE END"],
])("PostgreSQL runs %j as %s", (sql, expected) => {
  expect(keywords(postgresStatements(sql))).toBe(expected);
});

test.each([
  [String.raw`SELECT 'a\'; COMMIT', "b\"; COMMIT"; ALTER TABLE t`, "SELECT ALTER"],
  ["SELECT `a; COMMIT`; # it's\nCOMMIT; SELECT 'a'", "SELECT COMMIT SELECT"],
  ["SELECT 1--1; COMMIT", "SELECT COMMIT"],
  ["SELECT 1 -- ; COMMIT\n/* ; COMMIT */", "SELECT"],
])("MySQL runs %j as %s", (sql, expected) => {
  expect(keywords(mysqlStatements(sql))).toBe(expected);
});

test("a file of many megabytes is split", () => {
  const text = "a;".repeat(5_000_000);
  expect(keywords(postgresStatements(`SELECT '${text}', E'${text}', $$${text}$$; END`))).toBe("SELECT END");
  expect(keywords(mysqlStatements(`SELECT '${text}'; COMMIT`))).toBe("SELECT COMMIT");
});
