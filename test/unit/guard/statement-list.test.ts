import { expect, test } from "vitest";
import { readMysqlSql } from "../../../src/guard/mysql-sql.js";
import { readPostgresSql } from "../../../src/guard/postgres-sql.js";
import type { Sql } from "../../../src/guard/statement-list.js";

const keywords = ({ statements }: Sql): string =>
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
  expect(keywords(readPostgresSql(sql))).toBe(expected);
});

test.each([
  [String.raw`SELECT 'a\'; COMMIT', "b\"; COMMIT"; ALTER TABLE t`, "SELECT ALTER"],
  ["SELECT `a; COMMIT`; # it's\nCOMMIT; SELECT 'a'", "SELECT COMMIT SELECT"],
  ["SELECT 1--1; COMMIT", "SELECT COMMIT"],
  ["SELECT 1 -- ; COMMIT\n/* ; COMMIT */", "SELECT"],
])("MySQL runs %j as %s", (sql, expected) => {
  expect(keywords(readMysqlSql(sql))).toBe(expected);
});

test("a file of many megabytes is split", () => {
  const text = "a;".repeat(5_000_000);
  expect(keywords(readPostgresSql(`SELECT '${text}', E'${text}', $$${text}$$; END`))).toBe("SELECT END");
  expect(keywords(readMysqlSql(`SELECT '${text}'; COMMIT`))).toBe("SELECT COMMIT");
});

function verdictOf({ refusal, mayHideCommit }: Sql): string {
  if (refusal !== undefined) return "refused";
  return mayHideCommit ? "doubtful" : "harmless";
}

test.each([
  ["ROLLBACK /* only a part */ TO mine", "harmless"],
  [String.raw`SELECT 'C:\', 'a'; SELECT 1`, "harmless"],
  ["/* a /* b /* c */ */ SELECT */ END AND CHAIN", "refused"],
  ["SELECT E'a' -- b\n'\\''; COMMIT; -- '", "refused"],
  ["CREATE VIEW v AS SELECT begin atomic FROM t; END", "refused"],
  ["CREATE FUNCTION f(begin atomic) RETURNS int RETURN 1; END", "refused"],
  [String.raw`SELECT 'a\''; COMMIT; -- '`, "doubtful"],
])("in PostgreSQL, %j is %s", (sql, expected) => {
  expect(verdictOf(readPostgresSql(sql))).toBe(expected);
});

test.each([
  ["CREATE /*!32302 TEMPORARY */ TABLE t (a int)", "harmless"],
  ["/*M! SET STATEMENT max_statement_time = 1 FOR */ SELECT /*!50700 1, */ 2", "harmless"],
  ["IF a THEN UPDATE t SET b = 'commit'; END IF", "harmless"],
  [String.raw`INSERT INTO t VALUES ('it\'s; about sql_mode')`, "harmless"],
  [String.raw`INSERT INTO t VALUES ('It\'s late; check the oven')`, "harmless"],
  [String.raw`/*!40101 SET SQL_MODE = '' */; INSERT INTO t VALUES ('O\'Brien', '*/*')`, "harmless"],
  ["/*M!999999 sandbox */ /*M!100616 SET @a = 1 */; INSERT INTO t VALUES (1)", "harmless"],
  ["SET `autocommit` = 1", "doubtful"],
  ["/*!40000 ALTER TABLE t DISABLE KEYS */", "refused"],
  ["/*!99999 SELECT */ COMMIT", "refused"],
  ["SELECT 1 AS [']; COMMIT; -- '", "refused"],
  ["/* a */ call p()", "doubtful"],
  ["/*! DO 1; DO 2*/*`*/3; COMMIT", "refused"],
  ["DO /*! 2 */*3; COMMIT", "doubtful"],
  ["IF 1 THEN DO 1; a: LOOP COMMIT; END LOOP; END IF", "doubtful"],
  ["SET autocommit = 1", "doubtful"],
  ["/*!80000 */ /*!90000 SELECT */ /*!80000 COMMIT */", "doubtful"],
  [String.raw`DO 'a\''; SET sql_mode = 'NO_BACKSLASH_ESCAPES'; DO 'b\'; COMMIT; -- '`, "doubtful"],
])("in MySQL, %j is %s", (sql, expected) => {
  expect(verdictOf(readMysqlSql(sql))).toBe(expected);
});

// With a quadratic search, none of these would finish.
test.each(["/*", "/* */", "/*!", "-- a\n", " ", ";", "$a", "\\", "\\'", "E''\n", "a:", "(", "IF "])(
  "a long run of %j is read",
  (part) => {
    for (const read of [readPostgresSql, readMysqlSql])
      expect(read(`${part.repeat(300_000)}; SELECT 1`).refusal).toBe(undefined);
  },
);
