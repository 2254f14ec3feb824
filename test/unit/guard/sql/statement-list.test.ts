import { describe, expect, test } from "vitest";
import { readMysqlSql } from "../../../../src/guard/mysql/mysql-sql.js";
import { readPostgresSql } from "../../../../src/guard/postgres/postgres-sql.js";
import type { Sql } from "../../../../src/guard/sql/statement-list.js";
import { fc } from "../../../support/fast-check.js";
import { textsOf } from "../generators.js";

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

const LINE_ENDS = ["\n", "\r", "\r\n", "\f", "\v", "\u0085", "\u2028", "\u2029"];

describe.each([
  { name: "PostgreSQL", read: readPostgresSql, opener: "--", ends: ["\n", "\r", "\r\n"] },
  { name: "MySQL", read: readMysqlSql, opener: "-- ", ends: ["\n", "\r\n"] },
  { name: "MySQL", read: readMysqlSql, opener: "#", ends: ["\n", "\r\n"] },
])("in $name, a comment after $opener", ({ read, opener, ends }) => {
  test.each(["", "SELECT 1; ", "SELECT 1 ", "SHOW a "])("ends where the server ends it, after %j", (code) => {
    const showsCommit = (end: string): boolean =>
      read(`${code}${opener}a${end}; COMMIT`).refusal !== undefined;
    expect(LINE_ENDS.filter(showsCommit)).toEqual(ends);
  });
});

test.each([" ", "\t", "\r", "\f", "\x7f"])("in MySQL, two dashes begin a comment before %j", (next) => {
  expect(keywords(readMysqlSql(`SELECT 1 --${next}it's\n; COMMIT`))).toBe("SELECT COMMIT");
});

test.each(["\n", "\r", " -- b\n", " -- b\r"])("in PostgreSQL, an E'' string continues after %j", (gap) => {
  expect(keywords(readPostgresSql(`SELECT E'a'${gap}'\\''; COMMIT; -- '`))).toBe("SELECT COMMIT");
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
  [String.raw`SELECT 'a\'', "b\"; COMMIT; -- "`, "doubtful"],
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

const doubled = (quote: string) => (text: string) => quote + text.replaceAll(quote, quote + quote) + quote;
const escaped = (quote: string) => (text: string) =>
  quote + text.replaceAll("\\", "\\\\").replaceAll(quote, `\\${quote}`) + quote;
const lineComment = (opener: string) => (text: string) => `${opener}${text.replaceAll("\n", " ")}\n`;
const blockComment = (text: string) => `/* ${text.replaceAll("*", "")} */`;

type Wrap = (text: string) => string;

/** How to quote any text and comment it out. `otherQuotes` are for a session with other settings. */
const DIALECTS = [
  {
    name: "PostgreSQL",
    read: readPostgresSql,
    quotes: [doubled("'"), doubled('"'), (text) => `E${escaped("'")(text)}`, (text) => `$tag$${text}$tag$`],
    comments: [lineComment("--"), blockComment, (text) => `/* ${blockComment(text)}; END */`],
    otherQuotes: [[escaped("'"), doubled('"')]],
  },
  {
    name: "MySQL",
    read: readMysqlSql,
    quotes: [escaped("'"), escaped('"'), doubled("`")],
    comments: [
      lineComment("-- "),
      lineComment("#"),
      blockComment,
      (text) => blockComment(text).replace(" ", " /* "),
    ],
    otherQuotes: [
      [doubled("'"), doubled('"')],
      [escaped("'"), doubled('"')],
    ],
  },
] satisfies { name: string; read: unknown; quotes: Wrap[]; comments: Wrap[]; otherQuotes: Wrap[][] }[];

/** Lists of statements, whose strings and comments are full of what would matter outside them. */
function listsOf(quotes: readonly Wrap[], comments: readonly Wrap[]) {
  const contents = textsOf("'", '"', "`", "\\", ";", "; COMMIT", "--", "#", "/*", "*/", "$$", "\n", " ");
  const wrapped = (wraps: readonly Wrap[]) =>
    fc.tuple(fc.constantFrom(...wraps), contents).map(([wrap, text]) => wrap(text));
  const statement = fc.record({
    before: fc.oneof(fc.constantFrom("", " ", "\r\n"), wrapped(comments)),
    keyword: fc.constantFrom("SELECT", "insert", "SHOW", "EXPLAIN", "COMMIT", "rollback"),
    operands: fc.array(fc.oneof(wrapped(quotes), wrapped(comments)), { maxLength: 3 }),
  });
  return fc
    .tuple(fc.array(statement, { minLength: 1, maxLength: 4 }), fc.constantFrom("", ";", ";\n"))
    .map(([statements, end]) => ({
      text:
        statements.map((each) => `${each.before}${each.keyword} ${each.operands.join(", ")}`).join(";") + end,
      expected: statements.map(({ keyword }) => keyword).join(" "),
      ends: statements.some(({ keyword }) => keyword === "COMMIT" || keyword === "rollback"),
    }));
}

describe.each(DIALECTS)("for any list of statements in $name", ({ read, quotes, comments, otherQuotes }) => {
  test("each statement is found, and the list is refused if and only if one would end the transaction", () => {
    fc.assert(
      fc.property(listsOf(quotes, comments), ({ text, expected, ends }) => {
        const sql = read(text);
        expect([keywords(sql), sql.refusal !== undefined]).toEqual([expected, ends]);
      }),
      { numRuns: 500 },
    );
  });

  test("no end of the transaction goes unnoticed under another rule for backslashes", () => {
    const lists = fc.oneof(...otherQuotes.map((each) => listsOf(each, comments)));
    fc.assert(
      fc.property(lists, ({ text, ends }) => {
        fc.pre(ends);
        expect(verdictOf(read(text))).not.toBe("harmless");
      }),
      { numRuns: 500 },
    );
  });
});
