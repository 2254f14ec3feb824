/** Reads the arguments of a driver's `query`. */
import { PLAIN_STATEMENT, type Sql } from "./statement-list.js";

/** A statement's text. Both drivers take it as a string or in an object. */
export function textOf(statement: unknown): string {
  const { text, sql } = Object(statement) as Record<string, unknown>;
  return [statement, text, sql].find((each) => typeof each === "string") ?? "";
}

/** True if the text is one statement that can't end its transaction. */
export function isPlainStatement(sql: Sql): boolean {
  return !sql.mayHideCommit && PLAIN_STATEMENT.test(onlyStatementOf(sql));
}

/** Empty unless the text has exactly one statement. */
export function onlyStatementOf({ statements: [first = "", second] }: Sql): string {
  return second === undefined ? first : "";
}

/**
 * True if the statement takes an advisory lock for its session, as Kysely's migrator does. This
 * searches the whole text, because the call may be in the body of a DO block.
 */
export function takesSessionLock({ text }: Sql): boolean {
  return /\b(pg_(try_)?advisory_lock(_shared)?|GET_LOCK)\s*\(/i.test(text);
}

/** True if the statement does nothing but release such a lock in PostgreSQL. */
export function releasesSessionLock(sql: Sql): boolean {
  return /^SELECT\s+pg_advisory_unlock\w*\([^()]*\)[\s;]*$/i.test(onlyStatementOf(sql));
}

/**
 * True if a value has the method `toSqlString`, as those of `mysql.raw()` do. mysql2 pastes its result into
 * the statement, so the statement's own text doesn't show all that will run.
 */
export function hasRawSql(args: readonly unknown[]): boolean {
  const values = new Set(args);
  // The loop also visits the values that it adds, and each only once.
  for (const value of values) {
    if (!isContainer(value)) continue;
    if ("toSqlString" in value) return true;
    const members = value instanceof Map || value instanceof Set ? value.values() : Object.values(value);
    for (const member of members) if (isContainer(member)) values.add(member);
  }
  return false;
}

function isContainer(value: unknown): value is object {
  return typeof value === "object" && value !== null && !ArrayBuffer.isView(value);
}

/**
 * Copies arrays and plain objects down to the rows of a bulk insert. The caller may reuse them while its
 * statement waits in our queue.
 */
export function copyOf(value: unknown, depth = 4): unknown {
  if (depth === 0 || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((each) => copyOf(each, depth - 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, copyOf(each, depth - 1)]));
}
