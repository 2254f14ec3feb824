/**
 * A job's history and its warnings keep the reason for a failure, but not the inputs that the error quotes.
 */
import { exec, execFile, execFileSync, execSync } from "node:child_process";
import { promisify } from "node:util";
import { DrizzleQueryError } from "drizzle-orm/errors";
import { describe, expect, test } from "vitest";
import { describeError, describeStack } from "../../../../../src/core/errors/errors.js";
import { startedStage } from "../../locker/stage.js";

const SECRET = "CORRECT-HORSE";
const PIPE = { stdio: "pipe" } as const;
const FAIL = "echo disk full >&2; exit 3";

const throwing = (error: Error | string) => (): never => {
  throw typeof error === "string" ? new Error(error) : error;
};

const FAILURES: readonly (readonly [name: string, job: () => unknown, reason: string])[] = [
  ["execSync", () => execSync(`true ${SECRET}; ${FAIL}`, PIPE), "exit code 3: true\ndisk full"],
  [
    "execSync without output",
    () => execSync(`KEY='a ${SECRET}' false`, { stdio: "ignore" }),
    "exit code 1: false",
  ],
  ["a script of several lines", () => execSync(`\ntrue\ntrue ${SECRET}\n${FAIL}\n`, PIPE), "disk full"],
  ["exec", () => promisify(exec)(`true\ntrue ${SECRET}; ${FAIL}`), "exit code 3: true\ndisk full"],
  ["execFile", () => promisify(execFile)("sh", ["-c", FAIL, SECRET]), "sh\ndisk full"],
  [
    "a command that repeats its argument",
    () => execFileSync("sh", ["-c", 'echo "unknown option $0" >&2; false', `-p${SECRET}`], PIPE),
    "unknown option -p***",
  ],
  [
    "a wrapped command",
    throwing(`backup: Command failed: mysqldump \\\n -p${SECRET}\nAccess denied`),
    "mysqldump\nAccess denied",
  ],
  [
    "execa",
    throwing(`Command timed out after 5 milliseconds: redis-cli -a ${SECRET}`),
    "timed out after 5 milliseconds: redis-cli",
  ],
  ["Python", throwing(`Command '['dump', '${SECRET}']' returned non-zero exit status 2.`), "exit status 2"],
  [
    "Drizzle",
    throwing(
      new DrizzleQueryError(`select ${"a, ".repeat(2_000)}$1`, [SECRET], new Error(`no role ${SECRET}`)),
    ),
    "Failed query: no role ***",
  ],
  [
    "Knex",
    throwing(`update \`a\` set \`b\` = 'x - ${SECRET}' - Duplicate entry 'x - ${SECRET}' for key 'b'`),
    "Duplicate entry '***' for key 'b'",
  ],
  [
    "a bulk insert",
    throwing(`insert into "a" values ${`('${SECRET}'), `.repeat(20_000)} - deadlock detected`),
    "deadlock detected",
  ],
  [
    "Prisma",
    throwing(
      `\nInvalid \`prisma.a.create()\` invocation:\n\n{\n  b: "${SECRET}"\n}\n\nArgument \`c\` is missing.`,
    ),
    "Argument `c` is missing",
  ],
  ["PostgreSQL", throwing(`invalid input syntax for type uuid: "${SECRET}"`), "type uuid"],
  ["a value out of range", throwing(`value "${SECRET}" is out of range for type integer`), "type integer"],
  ["a syntax error", throwing(`syntax error at or near "'${SECRET}'"`), "syntax error"],
  ["psql", throwing(`ERROR:  no table\nLINE 1: insert into a values ('${SECRET}')`), "no table"],
  [
    "a wrapped statement with a comment",
    throwing(`[sync] /* a */ (select '${SECRET}') - no table`),
    "no table",
  ],
  ["a substitution in a variable", () => execSync(`A=$(echo ${SECRET} ) false`, PIPE), "exit code 1"],
  ["MongoDB", throwing(`E11000 duplicate key error index: b_1 dup key: { b: "${SECRET}" }`), "index: b_1"],
  [
    "SQLAlchemy",
    throwing(`no such table: a\n[SQL: SELECT ?]\n[parameters: ('${SECRET}',)]`),
    "no such table: a",
  ],
];

test.each(FAILURES)("%s", async (_, fail, reason) => {
  const error: unknown = await Promise.resolve()
    .then(fail)
    .catch((thrown: unknown) => thrown);
  expect(String(error)).toContain(SECRET);

  const { stage, locker, events } = await startedStage();
  void locker.runAsLeader("key", throwing(error as Error)).catch(() => undefined);
  await stage.time.advance(100);

  const message = events("warning")[0]?.message;
  expect(message).toContain(reason);
  expect(JSON.stringify([message, describeStack(error)])).not.toContain(SECRET);
});

test.each([
  "update failed - try again",
  'Update of "prices" failed with 503 - try later',
  'relation "accounts" does not exist',
  "could not delete from bucket 'a' - timeout",
])("%j is left alone", (message) => expect(describeError(new Error(message))).toBe(message));

test.each([
  'ERROR:  insert into "a" failed\n',
  "Command 'a' not found\n",
  'The command "a" ',
  "Invalid `a` invocation ",
  "-- a\n",
])("a megabyte of %j doesn't block the event loop", (line) => {
  const error = new Error(line.repeat(1e6 / line.length));
  const before = process.cpuUsage();
  describeError(error);
  expect(process.cpuUsage(before).user / 1_000).toBeLessThan(1_000);
});

describe("an AggregateError", () => {
  const errorsOf = (...messages: string[]): Error[] => messages.map((message) => new Error(message));

  test("shows its first causes, each of them once", () => {
    const error = new AggregateError(errorsOf("503", "503", "card declined", "a", "b"), "5 charges failed");
    expect(describeError(error)).toBe("5 charges failed: 503; card declined; and 2 more");
    expect(describeStack(error)).toMatch(
      /^AggregateError: 5 charges failed: 503; card declined; and 2 more\n +at /,
    );
  });

  test("shows them as the cause of another error, with their own causes", () => {
    const refused = new AggregateError(errorsOf("ECONNREFUSED ::1", "ECONNREFUSED 127.0.0.1"));
    const error = new AggregateError([new Error("fetch failed", { cause: refused })], "billing failed");
    expect(describeError(error)).toBe(
      "billing failed: fetch failed: ECONNREFUSED ::1; ECONNREFUSED 127.0.0.1",
    );
  });

  test("hides their secrets, and may contain itself", () => {
    const error = new AggregateError(errorsOf("cannot reach postgres://app:hunter2@db/app"), "failed");
    error.errors.push(error);
    expect(describeError(error)).toContain("cannot reach");
    expect(describeError(error)).not.toContain("hunter2");
  });
});
