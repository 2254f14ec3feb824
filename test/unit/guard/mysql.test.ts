import { EventEmitter } from "node:events";
import { expect, test } from "vitest";
import { mysqlGuard } from "../../../src/guard/mysql.js";

const DEADLOCK = 1213;
const OK_IN_TRANSACTION = [{ serverStatus: 1, affectedRows: 1 }];

// A shutdown or a KILL can interrupt a commit that is already in the log. No statement makes a real server
// fail just then.
test("of all the errors of a commit, only a deadlock counts as a rollback", async () => {
  const rolledBack: number[] = [];
  for (let errno = 1_000; errno < 4_300; errno++) {
    const error = Object.assign(new Error("from the server"), { errno });
    const query = async (sql: string) =>
      sql.startsWith("COMMIT") ? Promise.reject(error) : OK_IN_TRANSACTION;
    const connection = Object.assign(new EventEmitter(), { query, execute: query, release() {} });
    const pool = { query, execute: query, getConnection: async () => connection };

    const outcome = await mysqlGuard(pool)
      .transaction({ key: "k", token: 1 }, () => "committed")
      .catch(({ code }) => code);
    if (outcome !== "OUTCOME_UNKNOWN") rolledBack.push(errno);
  }
  expect(rolledBack).toEqual([DEADLOCK]);
});
