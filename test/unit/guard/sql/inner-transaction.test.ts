import { expect, test } from "vitest";
import { InnerTransaction, type InnerCommand } from "../../../../src/guard/sql/inner-transaction.js";
import { readPostgresSql } from "../../../../src/guard/postgres/postgres-sql.js";

function after(commands: readonly InnerCommand[]): InnerTransaction {
  const inner = new InnerTransaction("transaction");
  for (const command of commands) inner.onSucceeded(command);
  return inner;
}

test.for<[InnerCommand[], string, string]>([
  [[], "/* orm */ start transaction;", "BEGIN"],
  [[], "BEGIN ISOLATION LEVEL SERIALIZABLE", "ordinary"],
  [[], "BEGIN; SELECT 1", "ordinary"],
  [[], "COMMIT", "ordinary"],
  [["BEGIN"], "BEGIN WORK", "second BEGIN"],
  [["BEGIN"], "end transaction", "COMMIT"],
  [["BEGIN"], "ABORT", "ROLLBACK"],
  [["BEGIN"], "COMMIT AND CHAIN", "ordinary"],
  [["BEGIN"], "ROLLBACK TO mine", "ordinary"],
  [["BEGIN", "COMMIT"], "BEGIN", "BEGIN"],
  [["BEGIN", "COMMIT"], "SELECT pg_advisory_unlock(1)", "ordinary"],
  [["BEGIN", "ROLLBACK"], "SELECT pg_advisory_unlock(1)", "unlock"],
])("after %j, %j counts as %s", ([commands, text, step]) => {
  expect(after(commands).stepFor(readPostgresSql(text))).toBe(step);
});

test("only a transaction that is still open keeps the guard from committing", () => {
  expect(after(["BEGIN"]).errorAtEnd()).toMatchObject({ code: "NO_TRANSACTION" });
  expect(after(["BEGIN", "COMMIT"]).errorAtEnd()).toBeUndefined();
  expect(after([]).errorAtEnd()).toBeUndefined();
});
