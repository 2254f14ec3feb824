/**
 * Sends generated lists of statements to real servers, under each rule for backslashes. Whenever a server
 * commits, the guard's reader must have refused the list, or have said that it may commit.
 */
import mysql from "mysql2/promise";
import pg from "pg";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { readMysqlSql } from "../../../src/guard/mysql/mysql-sql.js";
import { readPostgresSql } from "../../../src/guard/postgres/postgres-sql.js";
import type { Sql } from "../../../src/guard/sql/statement-list.js";
import { fc } from "../../support/fast-check.js";
import { describeWithServers } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startMysql, startPostgres } from "../../support/servers/start-sql.js";
import { settled } from "./sql.js";

const LISTS = 2_000;

type Text = fc.Arbitrary<string>;

/** Joins the parts. A string stands for itself. */
function join(...parts: readonly (Text | string)[]): Text {
  return fc.tuple(...parts.map(asText)).map((texts) => texts.join(""));
}

function oneOf(...choices: readonly (Text | string)[]): Text {
  return fc.oneof(...choices.map(asText));
}

function asText(part: Text | string): Text {
  return typeof part === "string" ? fc.constant(part) : part;
}

/** The content of a string or a comment. Most of it means something elsewhere. */
const NOISE = fc
  .array(oneOf("'", "''", '"', "`", "\\", "\\'", '\\"', "/*", "*/", "-- ", "#", "$$", ";", "\n", "a"), {
    maxLength: 2,
  })
  .map((parts) => parts.join(""));

/** The comment at the end closes what a reader that has lost its place takes for a string. */
function listOf(harmless: Text, ending: Text, gap: Text): Text {
  const last = oneOf("", "; -- '", '; -- "', "; -- */", join("; ", harmless));
  return join(oneOf("", join(harmless, ";"), join(harmless, ";", harmless, ";")), gap, ending, gap, last);
}

const POSTGRES_GAP = oneOf(
  " ",
  join("--", NOISE, oneOf("\n", "\r")),
  join("/*", NOISE, "*/"),
  join("/* /* /*", NOISE, "*/ */", NOISE, "*/"),
);
const POSTGRES_VALUE = oneOf(
  join(oneOf("'", "E'", "e'", "N'", "name'"), NOISE, "'"),
  join("'", NOISE, "\\''"),
  join("E'a'", oneOf("\n", " -- '\n"), "'", NOISE, "'"),
  join("$$", NOISE, "$$"),
  join("$é$", NOISE, "$é$"),
  join('1 AS "a', NOISE, '"'),
  "1 AS a$$",
);
const POSTGRES_LISTS = listOf(
  oneOf(
    join("SELECT", POSTGRES_GAP, POSTGRES_VALUE),
    join("SELECT ", POSTGRES_VALUE, ",", POSTGRES_GAP, POSTGRES_VALUE),
    join(
      "CREATE OR REPLACE PROCEDURE p() BEGIN",
      POSTGRES_GAP,
      "ATOMIC ",
      oneOf("", join("SELECT ", POSTGRES_VALUE, ";")),
      "END",
    ),
    "CREATE OR REPLACE VIEW v AS SELECT begin atomic FROM (SELECT 1 AS begin) AS t",
  ),
  join(oneOf("COMMIT", "end"), oneOf("", join(POSTGRES_GAP, "AND CHAIN"))),
  POSTGRES_GAP,
);

const EXECUTABLE = oneOf("/*!", "/*M!", "/*!40101", "/*!80000", "/*M!100100", "/*!99999", "/*M!999999");
const MYSQL_GAP = oneOf(
  " ",
  " ",
  join(oneOf("#", "-- ", "--\u0001"), NOISE, "\n"),
  join("/*", NOISE, "*/"),
  join(EXECUTABLE, " ", oneOf(NOISE, "DO", "/* ' */"), " */"),
);
const MYSQL_VALUE = oneOf(
  join("'", NOISE, "'"),
  join("'", NOISE, "\\'"),
  join('"', NOISE, '"'),
  join("'\\'' AS \"a", NOISE, '\\"'),
  join("1 AS `a", NOISE, "`"),
  join(EXECUTABLE, " '*/", NOISE, "', */ 1"),
  join("2*/*", NOISE, "*/3"),
  "/*! 2 */*3",
  "1--1",
);
const MYSQL_COMMIT = oneOf("COMMIT", "commit and chain", "START TRANSACTION", "DROP TABLE IF EXISTS nothing");
const MYSQL_LISTS = listOf(
  oneOf(
    join("SELECT", MYSQL_GAP, MYSQL_VALUE),
    join("SELECT ", MYSQL_VALUE, ",", MYSQL_GAP, MYSQL_VALUE),
    join("SELECT ", MYSQL_VALUE, "; SET sql_mode = ", oneOf("''", "'NO_BACKSLASH_ESCAPES'")),
    join("/*! DO 1; SELECT ", MYSQL_VALUE, oneOf("", " */")),
  ),
  oneOf(
    MYSQL_COMMIT,
    MYSQL_COMMIT,
    join(EXECUTABLE, oneOf("", " "), MYSQL_COMMIT, "*/"),
    join(
      oneOf("IF 1 THEN ", "IF 0 THEN DO 1; ELSE ", "IF 1 THEN a: LOOP LEAVE a; END LOOP; "),
      MYSQL_COMMIT,
      "; END IF",
    ),
    join("REPEAT", MYSQL_GAP, MYSQL_COMMIT, "; UNTIL 1 END REPEAT"),
    join("SET STATEMENT max_statement_time = 9 FOR ", MYSQL_COMMIT),
    join("PREPARE s FROM '", MYSQL_COMMIT, "'; EXECUTE s"),
    "SET autocommit = 0; SET @@autocommit = 1",
  ),
  MYSQL_GAP,
);

interface Session {
  /** Runs before each list, which may change the session's settings. */
  readonly setUp: string;
  query(sql: string): Promise<unknown>;
  rows(sql: string): Promise<readonly unknown[]>;
}

async function expectNoMissedCommit(
  session: Session,
  lists: Text,
  read: (text: string) => Sql,
): Promise<void> {
  await session.query("CREATE TEMPORARY TABLE witness (id int)");
  let commits = 0;

  const property = fc.asyncProperty(lists, async (list) => {
    await session.query(session.setUp);
    await session.query("BEGIN; INSERT INTO witness VALUES (1)");
    // Many lists are invalid, and some of those commit before they fail.
    await settled(session.query(list));
    await session.query("ROLLBACK");
    if ((await session.rows("SELECT id FROM witness")).length === 0) return true;

    commits++;
    await session.query("DELETE FROM witness; COMMIT");
    const { refusal, mayHideCommit } = read(list);
    return refusal !== undefined || mayHideCommit;
  });
  await fc.assert(property, { numRuns: LISTS });
  expect(commits).toBeGreaterThan(LISTS / 10);
}

await describeWithServers(["postgres", { nightly: "postgres-18" }], "PostgreSQL", (name) => {
  let server: RunningServer;
  beforeAll(async () => void (server = await startPostgres({ args: ["-c", "fsync=off"] }, name)));
  afterAll(() => server?.stop());

  test.for(["on", "off"])("no commit is missed with standard_conforming_strings %s", async (rule) => {
    const client = new pg.Client(server.url);
    await client.connect();
    onTestFinished(() => client.end());
    const session: Session = {
      setUp: `SET standard_conforming_strings = ${rule}`,
      query: (sql) => client.query(sql),
      rows: async (sql) => (await client.query(sql)).rows,
    };
    await expectNoMissedCommit(session, POSTGRES_LISTS, readPostgresSql);
  });
});

await describeWithServers(["mariadb", "mariadb-11.8", "mysql-8.4", "mysql-9"], "MySQL", (name) => {
  let server: RunningServer;
  beforeAll(async () => {
    server = await startMysql(name, { args: ["--innodb-flush-log-at-trx-commit=2"] });
  });
  afterAll(() => server?.stop());

  test.for(["", "NO_BACKSLASH_ESCAPES", "ANSI_QUOTES"])(
    "no commit is missed with sql_mode %j",
    async (mode) => {
      const connection = await mysql.createConnection({ uri: server.url, multipleStatements: true });
      onTestFinished(() => connection.end());
      const session: Session = {
        setUp: `SET sql_mode = '${mode}', autocommit = 1`,
        query: (sql) => connection.query(sql),
        rows: async (sql) => (await connection.query(sql))[0] as unknown[],
      };
      await expectNoMissedCommit(session, MYSQL_LISTS, readMysqlSql);
    },
  );
});
