/** Schemas are pasted into files of migrations, between other statements. */
import { expect, test } from "vitest";
import { mysqlLocksSchema } from "../../../src/backends/mysql.js";
import { postgresLocksSchema } from "../../../src/backends/postgres.js";
import { mysqlMarksSchema } from "../../../src/guard/mysql.js";
import { postgresMarksSchema } from "../../../src/guard/postgres.js";

test.each([postgresLocksSchema, postgresMarksSchema, mysqlLocksSchema, mysqlMarksSchema])(
  "$name() is a whole statement",
  (schema) => {
    expect(schema()).toMatch(/[^;\s];$/);
  },
);
