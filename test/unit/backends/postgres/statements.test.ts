import { expect, test } from "vitest";
import { FIND_TABLE } from "../../../../src/backends/postgres/catalog.js";
import { HEALTH_CHECK } from "../../../../src/backends/postgres/health-statements.js";
import { lockTable } from "../../../../src/backends/postgres/places.js";
import { CLOCK, createTable, statementsOn } from "../../../../src/backends/postgres/statements.js";

// The statements are assembled from fragments. The snapshot lets you read each one whole, and shows a
// reviewer what a change to a fragment does to the SQL. Update it with `vitest --update`.
test("the assembled SQL matches its snapshot", async () => {
  const statements = {
    createTable: { text: createTable(lockTable(["locks"])) },
    clock: CLOCK,
    findTable: FIND_TABLE,
    healthCheck: HEALTH_CHECK,
    ...statementsOn('"quorum_lock"."locks"'),
  };

  const sql = Object.entries(statements).map(([name, { text }]) => `-- ${name}\n${text};\n`);

  await expect(sql.join("\n")).toMatchFileSnapshot("statements.sql");
});
