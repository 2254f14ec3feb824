import { expect, test, vi } from "vitest";
import { checkPostgresToken, postgresMarksSchema } from "../../../src/guard/postgres.js";
import { fc } from "../../support/fast-check.js";
import { keys, tokens } from "./generators.js";

// Otherwise, two holders with different search paths would each pass the check against their own table.
test.each([
  ["marks", '"public"."marks"'],
  ["locks.marks", '"locks"."marks"'],
])("names the schema of the table %s", async (table, qualified) => {
  const query = vi.fn(async () => [{ marks: "quorum-lock: advanced 1" }]);
  await checkPostgresToken({ query }, { key: "k", token: 1 }, { table });
  expect(query).toHaveBeenCalledWith(expect.stringContaining(`INTO ${qualified}`));
});

/** A transaction in which the statement that advances the marks settles like `reply`. */
function advancing(reply: (statement: string) => unknown) {
  return { query: async (text: string) => (text.includes("INSERT INTO") ? reply(text) : []) };
}

test("the server's error names the stale key and its mark, although an ORM quotes the statement", async () => {
  const stale = fc.uniqueArray(keys, { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.asyncProperty(stale, tokens, async (all, highest) => {
      const [key = ""] = all;
      const text = `quorum-lock: stale token, highest is ${highest} for ${Buffer.from(key).toString("hex")}`;
      const tx = advancing((statement) => {
        const cause = Object.assign(new Error(`invalid input syntax: "${text}"`), { code: "22P02" });
        throw new Error(`Failed query: ${statement}`, { cause });
      });
      const outcome = checkPostgresToken(tx, { tokens: new Map(all.map((each, i) => [each, i])) });
      await expect(outcome).rejects.toMatchObject({ code: "STALE_TOKEN", key, token: 0, highest });
    }),
  );
});

test.for([
  ["22P02", "MARK_CORRUPT"],
  ["25P01", "NO_TRANSACTION"],
  ["3F000", "MARK_TABLE_MISSING"],
  ["42P01", "MARK_TABLE_MISSING"],
  ["55P03", "GUARD_BLOCKED"],
  ["40001", "40001"],
])("the server's error %s reaches the caller as %s", async ([sqlState, code]) => {
  const tx = advancing(() => Promise.reject(Object.assign(new Error("from the server"), { code: sqlState })));
  await expect(checkPostgresToken(tx, { key: "k", token: 1 })).rejects.toMatchObject({ code });
});

test.for<[string, (statement: string) => unknown]>([
  ["no rows", () => []],
  ["its own statement", (sql) => ({ sql })],
  ["too few marks", () => [{ marks: "quorum-lock: advanced 1" }]],
])("a result with %s confirms nothing", async ([, reply]) => {
  const outcome = checkPostgresToken(advancing(reply), { tokens: new Map(Object.entries({ a: 1, b: 1 })) });
  await expect(outcome).rejects.toMatchObject({ code: "INVALID_OPTION" });
});

test.each(["", "a b", 'a"b', "a.b.c", "1a", "a;b", "a".repeat(64), "a.", 5])(
  "refuses the table name %j",
  async (table) => {
    const [options, query] = [{ table: table as string }, vi.fn()];
    const outcome = checkPostgresToken({ query }, { key: "k", token: 1 }, options);
    await expect(outcome).rejects.toMatchObject({ code: "INVALID_OPTION", option: "table" });
    expect(query).not.toHaveBeenCalled();
    expect(() => postgresMarksSchema(options)).toThrow(/\{ table \}\) must be a name/);
  },
);

const MISTAKES: Readonly<Record<string, () => unknown>> = {
  "a misspelt table": () => postgresMarksSchema({ tabel: "locks.marks" } as object),
  "a missing lease": () => checkPostgresToken({ query: async () => undefined }, undefined as never),
};
test.each(Object.entries(MISTAKES))("%s is refused, not passed over", async (_, call) => {
  await expect((async () => call())()).rejects.toMatchObject({ code: "INVALID_OPTION" });
});
