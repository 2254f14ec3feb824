import { expect, test } from "vitest";
import { mysqlMarks } from "../../../src/guard/mysql.js";

const LOCK_WAIT_TIMEOUT = Object.assign(new Error("Lock wait timeout exceeded"), { errno: 1205 });

test("says how to find a blocker that the server doesn't list", async () => {
  const noRows = [[], [{ name: "blocker" }]];
  const query = (sql: string) =>
    sql.includes("INSERT") ? Promise.reject(LOCK_WAIT_TIMEOUT) : Promise.resolve(noRows);
  await expect(mysqlMarks({ query }).advance({ key: "k", token: 1 })).rejects.toMatchObject({
    code: "GUARD_BLOCKED",
    connection: undefined,
    message: expect.stringContaining("information_schema.innodb_trx"),
  });
});
