/**
 * Finds the server's confirmation of a token in the result of any SQL driver or ORM. The lack of an error is
 * no confirmation: a wrapper such as `async (text) => sql.raw(text)` only builds its statement, and would let
 * every stale holder pass.
 */
import { types } from "node:util";
import { InvalidOptionError } from "../../core/errors/errors.js";
import { GUARD_COMMENT } from "./nesting.js";

/** A connection, or a wrapper around an ORM's transaction. */
export interface Queryable {
  query(text: string): PromiseLike<unknown>;
}

/**
 * Runs a statement. Also throws an error that a wrapper returns as a value: by itself, or as in `{ error }`
 * and `[error, rows]`.
 */
export async function resultOf(guard: string, tx: Queryable, statement: string): Promise<unknown> {
  if (typeof tx?.query !== "function") {
    throw new InvalidOptionError(`${guard}(tx)`, "a connection, or an object with a query function", tx);
  }
  const result = await tx.query(`${statement} ${GUARD_COMMENT}`);
  if (result === undefined || result === null) throw unconfirmedError(guard);

  const error = [result, ...Object.values(result)].find(types.isNativeError);
  if (error !== undefined) throw error;
  return result;
}

export function unconfirmedError(guard: string): Error {
  const got = "one whose result doesn't confirm the token";
  if (guard === "postgresGuard" || guard === "mysqlGuard") {
    const rule = "a pool that sends each statement unchanged, not a stub or a wrapper that replaces BEGIN";
    return new InvalidOptionError(`${guard}(pool)`, rule, got);
  }
  const rule =
    "a function that runs its statement, returns the rows and throws any error, such as Knex's (text) => trx.raw(text)";
  return new InvalidOptionError(`${guard}({ query })`, rule, got);
}

/**
 * The server puts this before a mark. The joined text is nowhere in the statement, and no driver converts it
 * to a number.
 */
export const MARK_LABEL = "quorum-lock: mark ";

/** The same for the number of marks that a statement has advanced. */
export const COUNT_LABEL = "quorum-lock: advanced ";

/** A table that the catalog lists under the name of the table of marks. */
export interface FoundTable {
  /** Qualified, in the form of the `table` option. */
  readonly name: string;
  readonly isOurs: boolean;
}

/** Reads a result such as "our table shop.marks" or "other table shop.marks". */
export function tableIn(result: unknown): FoundTable | undefined {
  return findNested(result, (value) => {
    const [, whose, name] = (typeof value === "string" && /^(our|other) table (.+)$/.exec(value)) || [];
    return name === undefined ? undefined : { name, isOurs: whose === "our" };
  });
}

/** The server puts this before the name of a schema or a database. */
export const SCHEMA_LABEL = "quorum-lock: schema ";

/** The text that follows `label` in a result. */
export function labeledIn(result: unknown, label: string): string | undefined {
  return findNested(result, (value) =>
    typeof value === "string" && value.startsWith(label) ? value.slice(label.length) : undefined,
  );
}

export function schemaIn(result: unknown): string | undefined {
  return labeledIn(result, SCHEMA_LABEL);
}

/**
 * Drivers and ORMs nest a column in a table, in a row, in the rows, and in an array or object around them.
 */
const MAX_DEPTH = 4;

/** The first nested value for which `read` returns something. */
export function findNested<T>(
  value: unknown,
  read: (value: unknown) => T | undefined,
  depth = 0,
): T | undefined {
  // With a binary character set or `typeCast: false`, text arrives as bytes.
  if (Buffer.isBuffer(value)) return read(value.toString());
  const own = read(value);
  if (own !== undefined || depth === MAX_DEPTH || typeof value !== "object" || value === null) return own;
  for (const inner of Object.values(value)) {
    const found = findNested(inner, read, depth + 1);
    if (found !== undefined) return found;
  }
  return undefined;
}
