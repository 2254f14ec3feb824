/**
 * Sends the statements of one connection, and prepares those that it sends often. Not every server or proxy
 * allows that, so the statement's text is always the fallback.
 */
import { serverCodeOf } from "../shared/sql-faults.js";
import type { OwnConnection } from "./client.js";

/** User-supplied text is passed as bytes, whose quoting doesn't depend on `sql_mode`. */
export interface Statement {
  readonly sql: string;
  readonly values: readonly (number | Buffer | string)[];
  /** For a frequent statement whose text never varies. */
  readonly mayPrepare?: boolean;
}

/**
 * Prepared statements make a single lock 5 to 20% faster on MySQL 8.4. But preparing takes a round trip,
 * which a process that only takes a few locks would never win back.
 */
export const PREPARE_AFTER_USES = 100;
/**
 * The statement wasn't executed: the server doesn't know the command or the statement, as behind a proxy that
 * has switched servers, or it has to be prepared again, or too many statements are prepared.
 */
const NOT_PREPARED: ReadonlySet<string | undefined> = new Set(["1047", "1243", "1295", "1461", "1615"]);

export function createStatementSender(connection: OwnConnection): (statement: Statement) => Promise<unknown> {
  const uses = new Map<string, number>();
  let isRefused = false;

  /** `isRejection` recognizes the errors after which the text is safe to send. */
  function fallBack(statement: Statement, error: unknown, isRejection: boolean): Promise<unknown> {
    if (!isRejection) throw error;
    isRefused = true;
    return sendAsText(connection, statement);
  }

  return async (statement) => {
    if (statement.mayPrepare !== true || isRefused) return sendAsText(connection, statement);
    const used = uses.get(statement.sql) ?? 0;
    uses.set(statement.sql, used + 1);
    if (used < PREPARE_AFTER_USES) return sendAsText(connection, statement);

    // `execute` would prepare the statement too, but then an error wouldn't show whether anything was
    // executed.
    try {
      if (used === PREPARE_AFTER_USES) await call(connection, "prepare", statement);
    } catch (error) {
      return fallBack(statement, error, serverCodeOf(error) !== undefined);
    }
    return call(connection, "execute", statement).catch((error: unknown) =>
      fallBack(statement, error, NOT_PREPARED.has(serverCodeOf(error))),
    );
  };
}

export function sendAsText(connection: OwnConnection, statement: Statement): Promise<unknown> {
  return call(connection, "query", statement);
}

function call(
  connection: OwnConnection,
  method: "query" | "prepare" | "execute",
  { sql, values }: Statement,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    connection[method]({ sql, values, rowsAsArray: true }, (error: unknown, result?: unknown) => {
      if (error === null || error === undefined) resolve(result);
      else reject(error as Error);
    });
  });
}
