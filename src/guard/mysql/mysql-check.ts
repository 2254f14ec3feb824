/**
 * The steps of `checkMysqlToken`, which runs in a transaction that the caller has begun.
 *
 * The check must be the transaction's first use of InnoDB, because no later one can be right. If it reads, it
 * may fix the snapshot too early: the caller goes on to lock an event's row, misses the bookings that were
 * made while it waited for that row, and sells the last seat again. If it doesn't read, it can't notice a
 * snapshot from before the previous holder's commit, and the caller overwrites a deposit.
 *
 * The server doesn't say whether a transaction has used InnoDB. But it counts each rollback that it asks of
 * an engine, in `Handler_rollback`. A rollback to a savepoint only counts for an engine that has joined the
 * transaction after that savepoint, because that engine is rolled back as a whole, with its snapshot. See
 * `ha_rollback_to_savepoint` in `sql/handler.cc` of both servers.
 */
import { NoTransactionError } from "../../core/errors/errors.js";
import {
  advanceMarks,
  CHANGED_SINCE_SNAPSHOT,
  joinInnodb,
  NO_SUCH_TABLE,
  oldSnapshotError,
  type Marks,
} from "./mysql-marks.js";
import { labeledIn, resultOf, unconfirmedError, type Queryable } from "../sql/query-result.js";
import { isOf } from "../shared/server-error.js";

/** The flag SERVER_STATUS_IN_TRANS, which the server sets in its responses while a transaction is open. */
const IN_TRANSACTION = 1;

/** @internal */
export const NO_SUCH_SAVEPOINT = 1305;
const CANNOT_BE_PREPARED = 1295;
const TABLE_ACCESS_DENIED = 1142;

const CALL = "checkMysqlToken";
const SAVEPOINT = "SAVEPOINT quorum_lock";
const SESSION_LABEL = "quorum-lock: session ";

const LATE =
  "a transaction that has already read or written a table, because it could then work with old data. " +
  "Roll back, and make one check for all keys the first statement of the outermost transaction";
const NO_SAVEPOINTS =
  "a connection that prepares every statement, because MySQL can't prepare a SAVEPOINT. With Prisma, use " +
  "@prisma/adapter-mariadb 7.6 or later with { useTextProtocol: true }. With mysql2, use query instead of execute";
const COUNTS_RESET =
  "a session whose counters were reset during the check, as by FLUSH STATUS. Roll back, and repeat the transaction";
const NO_COUNTS =
  "a connection on which it can't read the session's Questions and Handler_rollback, which show whether the " +
  "check comes first. Connect to MySQL or MariaDB directly, or use mysqlGuard";

/** Resolves once the marks are locked and advanced. @internal */
export async function checkMarks(marks: Marks): Promise<void> {
  let ownStatements = 0;
  const tx: Queryable = {
    query(text) {
      ownStatements++;
      return marks.tx.query(text);
    },
  };

  const before = await readSession(marks.tx);
  await joinAndLeave({ ...marks, tx });

  // This comes before the verdict, so that a stale holder learns that it is stale.
  const status = await advanceMarks({ ...marks, tx }).catch((error: unknown) => {
    // With innodb_snapshot_isolation, MariaDB notices an old snapshot by itself. Under SERIALIZABLE, that also
    // happens to a check that comes first and has to wait, so the error doesn't prove that the check is late.
    throw isOf(error, CHANGED_SINCE_SNAPSHOT) ? oldSnapshotError(marks, error) : error;
  });
  if (isOutsideTransaction(status)) throw new NoTransactionError(CALL);
  const after = await readSession(tx);

  // Suppose that two branches of a `Promise.all` share the transaction. Our rollback may have undone the
  // other branch's debit, which has reported success.
  if (after.statements - before.statements > ownStatements) {
    const what =
      "a transaction that ran another statement during the check, which may have undone it. " +
      "Roll back, and await one check for all keys before you send anything else. If your query function " +
      "sends statements of its own, as Sequelize does with showWarnings, turn that off";
    throw new NoTransactionError(CALL, what);
  }
  // A wrapper may have swallowed the error of the statement that advances the marks.
  if (after.changedRows <= 0) throw unconfirmedError(CALL);
  if (after.statements <= before.statements) throw new NoTransactionError(CALL, COUNTS_RESET);
  if (after.rollbacks <= before.rollbacks) throw new NoTransactionError(CALL, LATE);
}

/** Raises the count of rollbacks, unless InnoDB had already joined the transaction. */
async function joinAndLeave(marks: Marks): Promise<void> {
  if (await failsWith(CANNOT_BE_PREPARED, marks.tx, SAVEPOINT))
    throw new NoTransactionError(CALL, NO_SAVEPOINTS);

  await joinInnodb(marks);

  // Outside a transaction, a savepoint ends with its statement.
  if (await failsWith(NO_SUCH_SAVEPOINT, marks.tx, `ROLLBACK TO ${SAVEPOINT}`))
    throw new NoTransactionError(CALL);
}

interface Session {
  /** How many statements the session has received, including this query. */
  readonly statements: number;
  /** How often the session has asked an engine to roll back a transaction or a statement. */
  readonly rollbacks: number;
  /** The rows that the previous statement has changed, or -1 if it has failed or returned rows. */
  readonly changedRows: number;
}

const SESSION = /^(\d+) (\d+) (-?\d+)$/;

/** Neither table belongs to InnoDB or needs a privilege. Each server only reads its own comment. */
async function readSession(tx: Queryable): Promise<Session> {
  // CONCAT_WS leaves out a NULL, so the label also arrives from a server that lacks a counter.
  const numbers = `CONCAT_WS(' ', ${counter("Questions")}, ${counter("Handler_rollback")}, ROW_COUNT())`;
  const result = await resultOf(
    CALL,
    tx,
    `SELECT CAST(CONCAT('${SESSION_LABEL}', ${numbers}) AS CHAR) AS found ` +
      "FROM /*M! information_schema.SESSION_STATUS */ /*!50700 performance_schema.session_status */ " +
      "WHERE VARIABLE_NAME IN ('Questions', 'Handler_rollback')",
  ).catch((error: unknown) => {
    throw isOf(error, NO_SUCH_TABLE, TABLE_ACCESS_DENIED) ? new NoTransactionError(CALL, NO_COUNTS) : error;
  });

  const text = labeledIn(result, SESSION_LABEL);
  if (text === undefined) throw unconfirmedError(CALL);
  const found = SESSION.exec(text);
  if (found === null) throw new NoTransactionError(CALL, NO_COUNTS);

  const [, statements, rollbacks, changedRows] = found;
  return {
    statements: Number(statements),
    rollbacks: Number(rollbacks),
    changedRows: Number(changedRows),
  };
}

/** NULL if the server lacks it. */
function counter(name: string): string {
  return `MAX(IF(VARIABLE_NAME = '${name}', VARIABLE_VALUE, NULL))`;
}

/** False if an ORM hides the server's status flags. @internal */
export function isOutsideTransaction(status: number | undefined): boolean {
  return status !== undefined && (status & IN_TRANSACTION) === 0;
}

/** Rejects with any other error. @internal */
export async function failsWith(errorNumber: number, tx: Queryable, statement: string): Promise<boolean> {
  try {
    await resultOf(CALL, tx, statement);
    return false;
  } catch (error) {
    if (isOf(error, errorNumber)) return true;
    throw error;
  }
}
