/** Schemas are pasted into files of migrations, between other statements. */
import { expect, test } from "vitest";
import { mysqlSchema } from "../../../src/backends/mysql.js";
import { postgresSchema } from "../../../src/backends/postgres.js";
import { mysqlMarksSchema } from "../../../src/guard/mysql.js";
import { postgresMarksSchema } from "../../../src/guard/postgres.js";

test.each([postgresSchema, postgresMarksSchema, mysqlSchema, mysqlMarksSchema])(
  "$name() is a whole statement",
  (schema) => {
    expect(schema()).toMatch(/[^;\s];$/);
  },
);
