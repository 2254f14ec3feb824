import { expect, test, vi } from "vitest";
import { mysqlMarksSchema } from "../../../../src/guard/mysql.js";
import { postgresMarksSchema } from "../../../../src/guard/postgres.js";
import { readSqlOptions, refuseAmbiguousTable } from "../../../../src/guard/sql/sql-guard.js";
import { isolationLevelIn } from "../../../../src/guard/sql/transaction-options.js";
import { fc } from "../../../support/fast-check.js";
import { outcomeOf, textsOf } from "../generators.js";

const names = fc.stringMatching(/^[A-Za-z_][\w$]{0,62}$/);

test("any valid table name reaches both databases in quotes, with its schema", () => {
  fc.assert(
    fc.property(names, names, (schema, name) => {
      const table = `${schema}.${name}`;
      expect(postgresMarksSchema({ table })).toContain(` "${schema}"."${name}" `);
      expect(mysqlMarksSchema({ table })).toContain(` \`${schema}\`.\`${name}\` `);
    }),
  );
});

test("a table name with a character that could end its quotes is refused", () => {
  const harmless = textsOf("a", "_", "1");
  const characters = fc.constantFrom('"', "'", "`", "\\", ";", " ", "\n", "\0", "-", "é");
  fc.assert(
    fc.property(fc.constantFrom("", "a", "shop.a"), harmless, characters, harmless, (...parts) => {
      expect(outcomeOf(() => readSqlOptions("guard", "guard", { table: parts.join("") }))).toBe(
        "INVALID_OPTION",
      );
    }),
  );
});

test("by default, a guard waits longer than a frozen holder's session lasts", () => {
  expect(readSqlOptions("guard", "guard", {})).toMatchObject({ idleTimeoutMs: 10_000, waitMs: 15_000 });
  expect(readSqlOptions("guard", "guard", { idleTimeoutMs: 60_000 }).waitMs).toBe(65_000);
  expect(readSqlOptions("check", "check", {}).waitMs).toBe(5_000);
});

// The numbers become part of a statement, in which 0 would turn the timeout off.
test.for([
  { waitMs: 0 },
  { waitMs: 2 ** 31 },
  { waitMs: "1" },
  { idleTimeoutMs: 0 },
  { idleTimeoutMs: 1.5 },
  { tabel: "a" },
])("a guard refuses the options %j", (options) =>
  expect(outcomeOf(() => readSqlOptions("guard", "guard", options as object))).toBe("INVALID_OPTION"),
);

test.for([
  [{}, undefined],
  [{ isolationLevel: "serializable" }, "serializable"],
  [{ isolationLevel: "serializable; COMMIT" }, "INVALID_OPTION"],
  [{ isolation: "serializable" }, "INVALID_OPTION"],
])("the options %j of a transaction give %s", ([options, expected]) => {
  expect(outcomeOf(() => isolationLevelIn(options as object, "transaction"))).toBe(expected);
});

test("an ambiguous table is refused every time, and only a pool that has passed isn't asked again", async () => {
  const [pool, settings] = [{}, readSqlOptions("guard", "guard", {})];
  const ambiguous = async () => ({ reason: "there are two schemas", existingTable: undefined });
  const refusal = { code: "INVALID_OPTION", option: "table" };
  await expect(refuseAmbiguousTable(pool, settings, ambiguous)).rejects.toMatchObject(refusal);
  await expect(refuseAmbiguousTable(pool, settings, ambiguous)).rejects.toMatchObject(refusal);

  const unambiguous = vi.fn(async () => undefined);
  await refuseAmbiguousTable(pool, settings, unambiguous);
  await refuseAmbiguousTable(pool, settings, unambiguous);
  expect(unambiguous).toHaveBeenCalledOnce();
  await expect(refuseAmbiguousTable({}, settings, ambiguous)).rejects.toMatchObject(refusal);
});
