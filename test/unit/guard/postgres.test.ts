import { expect, test, vi } from "vitest";
import { checkPostgresToken } from "../../../src/guard/postgres.js";

// Otherwise, two holders with different search paths would each pass the check against their own table.
test.each([
  ["marks", '"public"."marks"'],
  ["locks.marks", '"locks"."marks"'],
])("names the schema of the table %s", async (table, qualified) => {
  const query = vi.fn(async () => [{ marks: "quorum-lock: advanced 1" }]);
  await checkPostgresToken({ query }, { key: "k", token: 1 }, { table });
  expect(query).toHaveBeenCalledWith(expect.stringContaining(`INTO ${qualified}`));
});
