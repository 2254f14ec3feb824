/** The docs create the guard's table with the same SQL that the guard gives when the table is missing. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import type { MarkTableMissingError } from "../../src/core/errors/errors.js";
import { guardPostgres } from "../../src/guard/postgres.js";
import { docsPages, root } from "./package/installed.js";

const CREATES_THE_TABLE = /CREATE\s+TABLE[^(;]*quorum_lock_marks/i;
const UNDEFINED_TABLE = Object.assign(new Error("relation does not exist"), { code: "42P01" });

const read = (file: string): string => readFileSync(root + file, "utf8");

test("every page and example that creates the guard's table has the SQL of MARK_TABLE_MISSING", async () => {
  const withoutTable = { query: () => Promise.reject(UNDEFINED_TABLE) };
  const error: unknown = await guardPostgres(withoutTable, { key: "k", token: 1 }).catch((e: unknown) => e);
  const { statement = "no statement", message } = error as MarkTableMissingError;
  expect(message).toContain(statement);

  const examples = readdirSync(`${root}examples`).map((file) => `examples/${file}`);
  const files = ["README.md", "SKILL.md", ...docsPages(), ...examples];
  expect(files.filter((file) => read(file).includes(statement))).toEqual(
    expect.arrayContaining(["docs/start.md", "docs/locking/fencing.md"]),
  );
  expect(files.filter((file) => CREATES_THE_TABLE.test(read(file).replaceAll(statement, "")))).toEqual([]);
});
