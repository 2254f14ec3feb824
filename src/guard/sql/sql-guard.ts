/** What the guards for PostgreSQL and MySQL have in common. A {@link SqlDatabase} hides their differences. */
import { InvalidOptionError, MarkTableMissingError } from "../../core/errors/errors.js";
import {
  checkInteger,
  notAFunctionError,
  optionNames,
  rejectUnknownOptions,
  tableParts,
} from "../../core/errors/validate.js";
import { MAX_TIMER_MS } from "../../core/protocol/time.js";
import { checkLease, checkLeases, type LeaseLike, type MultiLeaseLike } from "../shared/lease.js";
import { refuseNesting } from "./nesting.js";
import type { FoundTable } from "./query-result.js";
import { MARGIN_MS, runTransaction } from "./run-transaction.js";
import { copyOf, hasRawSql, isPlainStatement, textOf } from "./statement.js";
import type { Sql } from "./statement-list.js";
import type { TransactionPool } from "./transaction-connection.js";
import { isolationLevelIn, type TransactionOptions } from "./transaction-options.js";

/** The methods that `postgresGuard` and `mysqlGuard` share. `Tx` has the driver's methods for statements. */
export interface SqlGuard<Tx> {
  /**
   * Runs `callback` in a transaction that only commits if no newer holder has committed one, and resolves to
   * its result after the commit. If the callback throws, the transaction rolls back. A lease on an array of
   * keys guards all of them. The isolation level is the session's default, unless you pass options.
   *
   * If the callback returns an array, set or map of promises, the commit waits for all of them. If one
   * rejects, the transaction rolls back, and the call rejects with the first such error. A result whose work
   * hasn't started, such as a generator or an array of ORM queries, rolls back with `INVALID_OPTION`.
   *
   * **Only statements on `tx` are protected,** and guards don't nest, so pass `tx` to your helpers. If the
   * callback, or work that it starts, calls any SQL guard before the callback has succeeded, that call fails,
   * and this transaction rolls back. The same goes for a statement that outlasts the callback, or that would
   * end the transaction, such as a COMMIT or MySQL's DDL, also within a list of statements, and for
   * PostgreSQL's `RESET ALL`. Savepoints work, and on PostgreSQL so does an ORM's own transaction. A commit
   * behind MySQL's CALL or EXECUTE can only be noticed afterwards.
   *
   * **It rolls back if the lease ends or its signal aborts,** because the callback may have stopped halfway.
   * A plain `{ key, token }` is only checked for its token, so use that to record work that has already
   * happened.
   *
   * @throws OutcomeUnknownError if the transaction may have committed. **After any other error, it has not:**
   * StaleTokenError, RolledBackError, GuardBlockedError, NoTransactionError, MarkTableMissingError,
   * InvalidKeyError, InvalidOptionError, and the errors of the callback, the pool and the database,
   * unchanged. Once the guard has failed a statement on `tx`, its own error replaces the callback's, which
   * may be an ORM's wrapper.
   */
  transaction<T>(lease: LeaseLike | MultiLeaseLike, callback: (tx: Tx) => T | PromiseLike<T>): Promise<T>;
  /**
   * The same with options, which come before the callback. An unknown option or level rejects with
   * `INVALID_OPTION`.
   *
   * @example
   * ```ts
   * import type { Lease } from "quorum-lock";
   * import type { PostgresGuard } from "quorum-lock/guard/postgres";
   *
   * declare const db: PostgresGuard, lease: Lease;
   *
   * await db.transaction(lease, { isolationLevel: "serializable" }, async (tx) => {
   *   await tx.query("UPDATE accounts SET balance = balance - 20 WHERE id = 7");
   * });
   * ```
   */
  transaction<T>(
    lease: LeaseLike | MultiLeaseLike,
    options: TransactionOptions,
    callback: (tx: Tx) => T | PromiseLike<T>,
  ): Promise<T>;
  /**
   * Creates the guard's table, unless it exists. Several hosts may call it at once. Once the table exists,
   * it needs no CREATE privilege.
   *
   * @throws InvalidOptionError if `table` is {@link MarksTableOptions.table | ambiguous}.
   * @throws MarkTableMissingError if `table` is unqualified and only another schema has a table of that name,
   * because a second table would let stale writes through.
   */
  createTable(): Promise<void>;
}

/** Says where a SQL guard stores the highest token seen for each key. */
export interface MarksTableOptions {
  /**
   * The guard's table, such as "shop.tokens". Default "quorum_lock_marks". An unqualified name refers to
   * PostgreSQL's `public` schema, regardless of `search_path`, or to the default database of a MySQL
   * connection. **All writers of the same data must share one table, and services with separate locks must
   * not.**
   *
   * So `postgresGuard`, `checkPostgresToken` and `mysqlGuard` throw `INVALID_OPTION` where an unqualified
   * name is ambiguous: if PostgreSQL's current schema isn't `public`, or if the MySQL user has access to a
   * second database. `checkMysqlToken` always needs a qualified name.
   */
  readonly table?: string | undefined;
}

/** Options for `postgresGuard` and `mysqlGuard`. */
export interface SqlGuardOptions extends MarksTableOptions {
  /**
   * The longest pause between two statements, in milliseconds. After that, the server ends the session and
   * rolls back, so that a holder that freezes there can't block the next one. It doesn't limit a statement.
   * Default 10,000, and at most a day. MySQL and MariaDB round it up to whole seconds.
   */
  readonly idleTimeoutMs?: number | undefined;
  /**
   * How long the guard waits for another transaction on the key before it throws `GUARD_BLOCKED`, in
   * milliseconds. The default is `idleTimeoutMs` plus 5,000, which outlasts an idle holder. A shorter lock
   * timeout of the session takes precedence. MySQL and MariaDB round it up to whole seconds, and also apply
   * it to the row locks of your statements.
   */
  readonly waitMs?: number | undefined;
}

/** Options for checking a token outside a guard's own transaction. */
export interface TokenCheckOptions extends MarksTableOptions {
  /**
   * How long the check waits for another holder's transaction before it throws `GUARD_BLOCKED`, in
   * milliseconds. Default 5,000. A shorter lock timeout of the session takes precedence. MariaDB rounds it up
   * to whole seconds. MySQL can't set it for one statement, and always uses `innodb_lock_wait_timeout` (50 s
   * by default).
   */
  readonly waitMs?: number | undefined;
}

/** Validated options. @internal */
export interface SqlSettings {
  /** The public function's name, for messages. */
  readonly call: string;
  /** Undefined if the table's name is unqualified. */
  readonly schema: string | undefined;
  readonly name: string;
  readonly waitMs: number;
  readonly idleTimeoutMs: number;
}

/** The caller's database. @internal */
export interface SqlDatabase<Tx> extends TransactionPool<Tx> {
  /** The quoted name of the table of marks. */
  readonly table: string;
  readSql(text: string): Sql;
  /** Looks for a table with that name in every schema or database, and prefers our own. */
  findTable(): Promise<FoundTable | undefined>;
  /** Throws `INVALID_OPTION` if the table's name is ambiguous; see {@link refuseAmbiguousTable}. */
  checkTableName(): Promise<void>;
  createTable(): Promise<unknown>;
}

type Callback<Tx, T> = (tx: Tx) => T | PromiseLike<T>;

/** @internal */
export function sqlGuard<Tx>(database: SqlDatabase<Tx>, settings: SqlSettings): SqlGuard<Tx> {
  return {
    async transaction<T>(
      lease: LeaseLike | MultiLeaseLike,
      first: TransactionOptions | Callback<Tx, T>,
      second?: Callback<Tx, T>,
    ): Promise<T> {
      const call = `${settings.call}.transaction`;
      await refuseNesting(call);
      const leases = checkLeases(lease);
      if (typeof first === "function" && second !== undefined) throw lateOptionsError(call);
      const [options, callback] = second === undefined ? [{}, first] : [first as TransactionOptions, second];
      refuseBuilder(`${call}(callback)`, "a function that runs its statements on tx", callback);
      if (typeof callback !== "function") throw notAFunctionError(`${call}(callback)`, callback);
      const isolationLevel = isolationLevelIn(options, call);
      return runTransaction(database, { ...settings, call, lease, leases, isolationLevel }, callback);
    },

    async createTable() {
      await refuseNesting(`${settings.call}.createTable`);
      await database.checkTableName();

      const found = await database.findTable();
      // `IF NOT EXISTS` fails without the CREATE privilege, even if the table exists.
      if (found?.isOurs === true) return;
      if (found !== undefined && settings.schema === undefined)
        throw new MarkTableMissingError(database.table, { existingTable: found.name });
      await database.createTable();
    },
  };
}

/** Why an unqualified table is ambiguous, and the table that other writers may be using. @internal */
export interface Ambiguity {
  readonly reason: string;
  readonly existingTable: string | undefined;
}

const unambiguousPools = new WeakSet<object>();

/**
 * Demands a qualified `table` if `findAmbiguity` resolves to a reason. A `pool` that has passed isn't asked
 * again. `createTable` passes none, because a migration may create the schemas only afterwards.
 *
 * Suppose that two services with different default databases write the same rows. With a table each, neither
 * would see the other's marks, and a stale write would pass. Or suppose that two tenants have their own
 * schemas and their own locks. With one table, they would reject each other's valid tokens. An existing table
 * proves nothing, because a migration or the other tenant may have created it.
 *
 * @internal
 */
export async function refuseAmbiguousTable(
  pool: object | undefined,
  { call, schema, name }: SqlSettings,
  findAmbiguity: () => Promise<Ambiguity | undefined>,
): Promise<void> {
  if (schema !== undefined || (pool !== undefined && unambiguousPools.has(pool))) return;

  const ambiguity = await findAmbiguity();
  if (ambiguity === undefined) {
    if (pool !== undefined) unambiguousPools.add(pool);
    return;
  }
  const { reason, existingTable } = ambiguity;
  const advice =
    existingTable === undefined
      ? `Pass { table: "SCHEMA.${name}" } to ${call}(): one table for all writers of the same data, and separate tables for separate locks`
      : `Pass { table: "${existingTable}" } to ${call}() if any other user of that table writes the same data, and otherwise a table in your own schema`;
  const message = `the table ${name} is ambiguous, because ${reason}. ${advice}`;
  throw new InvalidOptionError({ call, name: "table" }, "a qualified name", name, message);
}

/** Returns a guard's `query` or `execute`, which runs one statement in a transaction of its own. @internal */
export function oneStatement<Method extends string>(
  database: SqlDatabase<Record<Method, (...args: never[]) => unknown>>,
  settings: SqlSettings,
  method: Method,
): <Result>(lease: LeaseLike, ...statement: unknown[]) => Promise<Result> {
  const call = `${settings.call}.${method}`;
  const forSeveralKeys =
    `Each ${method} commits by itself, so a transfer could keep its debit and lose its credit. ` +
    "Run all statements in one transaction(lease, callback)";

  return async (lease, ...statement) => {
    // The caller may reuse its array of values while this call waits for its turn.
    const args = statement.map((arg) => copyOf(arg));
    await refuseNesting(call);
    const leases = [checkLease(lease, forSeveralKeys)] as const;
    refuseBuilder(`${call}(sql)`, "SQL text, followed by its values", args[0]);
    const sql = database.readSql(textOf(args[0]));
    if (sql.statements.length === 0) throw new InvalidOptionError(`${call}(sql)`, "a statement", args[0]);
    const isPlain = isPlainStatement(sql) && !hasRawSql(args);
    const plan = { ...settings, call, lease, leases, onlyStatement: { isPlain } };
    return runTransaction(database, plan, (tx) => Reflect.apply(tx[method], tx, args));
  };
}

/** Drizzle and Prisma take them last. Ignoring them would silently run the transaction at a weaker level. */
function lateOptionsError(call: string): Error {
  const rule = "called with its options before its callback";
  return new InvalidOptionError(
    call,
    rule,
    "(callback, …)",
    `${call} must be ${rule}: (lease, options, callback)`,
  );
}

/** The usual advice for a promise is to await it, which would run a query builder without the guard. */
function refuseBuilder(option: string, rule: string, value: unknown): void {
  if ("then" in Object(value)) throw new InvalidOptionError(option, rule, "a query builder or a promise");
}

const TABLE = "quorum_lock_marks";
const IDLE_TIMEOUT_MS = 10_000;
const MAX_IDLE_TIMEOUT_MS = 86_400_000;
/** This gives an ordinary transaction of the previous holder time to finish. */
const CHECK_WAIT_MS = 5_000;

const OPTIONS = {
  guard: optionNames<SqlGuardOptions>({ table: true, idleTimeoutMs: true, waitMs: true }),
  check: optionNames<TokenCheckOptions>({ table: true, waitMs: true }),
  schema: optionNames<MarksTableOptions>({ table: true }),
};

/** Throws `INVALID_OPTION`. @internal */
export function readSqlOptions(
  call: string,
  kind: keyof typeof OPTIONS,
  options: SqlGuardOptions,
): SqlSettings {
  rejectUnknownOptions(options, OPTIONS[kind], `the options of ${call}()`);
  const { table = TABLE, idleTimeoutMs = IDLE_TIMEOUT_MS } = options;
  checkInteger({ call, name: "idleTimeoutMs" }, idleTimeoutMs, { min: 1, max: MAX_IDLE_TIMEOUT_MS });
  const { waitMs = kind === "guard" ? idleTimeoutMs + MARGIN_MS : CHECK_WAIT_MS } = options;
  checkInteger({ call, name: "waitMs" }, waitMs, { min: 1, max: MAX_TIMER_MS });

  const [name = table, schema] = tableParts({ call, name: "table" }, table).toReversed();
  return { call, schema, name, waitMs, idleTimeoutMs };
}
