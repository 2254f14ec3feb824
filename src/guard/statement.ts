/** Reads the arguments of a driver's `query`, without parsing any statement beyond its first words. */

const LEADING_COMMENTS = /^(?:[\s;]|\/\*.*?\*\/|(?:--|#)[^\n]*)*/s;
const COMMENT = /\/\*.*?\*\/|(?:--|#)[^\n]*/gs;
/** One statement that can't end its transaction, not even through a function or a trigger. */
const PLAIN_STATEMENT = /^(SELECT|INSERT|UPDATE|DELETE|REPLACE|MERGE|WITH)\b[^;]*(;\s*)?$/i;

/** A statement's text from its first keyword on. Both drivers take it as a string or in an object. */
export function sqlOf(statement: unknown): string {
  const { text, sql } = Object(statement) as Record<string, unknown>;
  const source = [statement, text, sql].find((each) => typeof each === "string") ?? "";
  return source.replace(LEADING_COMMENTS, "");
}

/** This also removes what only looks like a comment, because it is part of a string. */
export function withoutComments(sql: string): string {
  return sql.replaceAll(COMMENT, " ");
}

/** True if these arguments of `query` are one statement that can't end its transaction. */
export function isPlainStatement(args: readonly unknown[]): boolean {
  return PLAIN_STATEMENT.test(sqlOf(args[0])) && !hasRawSql(args);
}

/** True if the statement takes an advisory lock for its session, as Kysely's migrator does. */
export function takesSessionLock(sql: string): boolean {
  return /\b(pg_(try_)?advisory_lock(_shared)?|GET_LOCK)\s*\(/i.test(sql);
}

/** True if the statement does nothing but release such a lock in PostgreSQL. */
export function releasesSessionLock(sql: string): boolean {
  return /^SELECT\s+pg_advisory_unlock\w*\([^()]*\)[\s;]*$/i.test(sql);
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
