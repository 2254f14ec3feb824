/** The steps of a guarded transaction. A {@link TransactionConnection} hides the differences between PostgreSQL and MySQL. */
import {
  InvalidOptionError,
  NoTransactionError,
  OutcomeUnknownError,
  RolledBackError,
  StaleTokenError,
} from "../errors/errors.js";
import { notAFunctionError, checkInteger, optionNames, rejectUnknownOptions } from "../errors/validate.js";
import { checkLease, MAX_WAIT_MS, readSqlOptions, type CheckedLease, type GuardedLease } from "./lease.js";
import { NoReplyError } from "./server-error.js";
import { realTime } from "../real-time.js";

/** Options for a guarded transaction. */
export interface GuardedTransactionOptions {
  /** The table that stores the high-water marks, as for `guardPostgres` and `guardMysql`. Default "quorum_lock_marks". */
  readonly table?: string | undefined;
  /**
   * The longest pause between two statements, in milliseconds. After that, the server ends the session and rolls back, so that a
   * frozen holder can't block the next one. Default 10,000, and at most a day. MySQL and MariaDB round it up to whole seconds.
   */
  readonly idleTimeoutMs?: number | undefined;
  /**
   * How long the guard waits for another holder's transaction before it throws `GUARD_BLOCKED`, in milliseconds. The default is
   * `idleTimeoutMs` plus 5,000, which outlasts a frozen holder. A shorter lock timeout of the session takes precedence. MySQL and
   * MariaDB round it up to whole seconds, and also apply it to the row locks of your own statements.
   */
  readonly waitMs?: number | undefined;
}

/** The validated arguments of a guarded transaction. @internal */
export interface TransactionPlan {
  /** The public function's name, for messages. */
  readonly call: string;
  readonly lease: CheckedLease;
  readonly guardOptions: { readonly table: string | undefined; readonly waitMs: number };
  readonly idleTimeoutMs: number;
}

/**
 * What has become of the transaction in which the guard passed.
 * - "failed": a statement has failed, and the transaction can only commit after a rollback to a savepoint.
 * - "rolled-back": the server has rolled it back.
 * - "ended": one of the caller's statements has ended it, perhaps with a commit.
 *
 * @internal
 */
export type TransactionState = "open" | "failed" | "rolled-back" | "ended";

/** A connection that is checked out of a pool. @internal */
export interface TransactionConnection {
  /** Matches the start of a statement that would end the transaction. */
  readonly endingStatement: RegExp;
  /** Matches a statement that may commit and start another transaction. A later rollback would look like that of the guarded transaction. */
  readonly hiddenCommit: RegExp;
  /** Begins the transaction, and runs the guard. */
  begin(): Promise<void>;
  /** True if a statement's result suggests that the statement has ended the transaction. */
  mayHaveEnded(result: unknown): boolean;
  /** Asks the server after such a statement, or after one that has failed with `error`. */
  stateAfter(error?: unknown): Promise<TransactionState>;
  /** Asks the server after the last statement. It doesn't mistake a later transaction for the guarded one. */
  finalState(): Promise<TransactionState>;
  commit(): Promise<unknown>;
  /** True if this error of {@link commit} proves that nothing was committed. */
  isRefusedCommit(error: unknown): boolean;
  rollback(): Promise<unknown>;
  /** Restores the session's settings, and returns the connection to its pool. */
  release(): Promise<void>;
  destroy(): void;
}

type DriverMethod = (...args: unknown[]) => Promise<unknown>;
/** Wraps a driver's method, such as `query`, so that it only runs inside the guarded transaction. */
type Confine = (method: DriverMethod) => DriverMethod;

const OPTIONS = optionNames<GuardedTransactionOptions>({ table: true, idleTimeoutMs: true, waitMs: true });
const IDLE_TIMEOUT_MS = 10_000;
const MAX_IDLE_TIMEOUT_MS = 86_400_000;
/** How much longer than a timeout on the server we wait for its effect. */
const MARGIN_MS = 5_000;

const CONNECTION_LOST = "its connection failed, or was idle for longer than idleTimeoutMs";
const STATEMENT_FAILED = "one of its statements failed";
const LEADING_COMMENTS = /^(?:[\s;]|\/\*.*?\*\/|(?:--|#)[^\n]*)*/s;

/** Throws `INVALID_KEY` or `INVALID_OPTION`. @internal */
export function planTransaction(
  call: string,
  lease: GuardedLease,
  callback: unknown,
  options: GuardedTransactionOptions,
): TransactionPlan {
  const checked = checkLease(lease);
  if (typeof callback !== "function") throw notAFunctionError(`${call}(callback)`, callback);

  rejectUnknownOptions(options, OPTIONS, `the options of ${call}()`);
  const { table, idleTimeoutMs = IDLE_TIMEOUT_MS } = options;
  checkInteger({ call, name: "idleTimeoutMs" }, idleTimeoutMs, { min: 1, max: MAX_IDLE_TIMEOUT_MS });
  const { waitMs } = readSqlOptions(
    call,
    { table, waitMs: options.waitMs ?? idleTimeoutMs + MARGIN_MS },
    OPTIONS,
  );
  return { call, lease: checked, guardOptions: { table, waitMs }, idleTimeoutMs };
}

/** Resolves only after the commit. Any rejection but `OUTCOME_UNKNOWN` means that nothing was committed. @internal */
export async function runTransaction<T>(
  connection: TransactionConnection,
  plan: TransactionPlan,
  work: (confine: Confine) => T | PromiseLike<T>,
): Promise<T> {
  const transaction = new Transaction(connection, plan);
  try {
    await transaction.begin();
    const result = await transaction.run(work);
    await transaction.commit();
    return result;
  } catch (error) {
    await transaction.rollback();
    throw error;
  } finally {
    await transaction.release();
  }
}

class Transaction {
  readonly #connection: TransactionConnection;
  readonly #plan: TransactionPlan;
  /** Resolves when the caller's statements so far have finished. */
  #queue: Promise<unknown> = Promise.resolve();
  #pendingStatements = 0;
  #isCallbackDone = false;
  #mayHaveHiddenCommit = false;
  #isConnectionUsable = true;
  #needsRollback = true;
  /** The error of the statement that has left the transaction in the state "failed". */
  #failure: unknown;
  /** Why the transaction can no longer commit. From then on, none of the caller's statements is sent. */
  #fatalError: Error | undefined;

  constructor(connection: TransactionConnection, plan: TransactionPlan) {
    this.#connection = connection;
    this.#plan = plan;
  }

  async begin(): Promise<void> {
    try {
      await this.#inTime(this.#connection.begin());
    } catch (error) {
      // Drops the guard's advice to roll back.
      if (error instanceof StaleTokenError) throw new StaleTokenError(error.key, error);
      await this.rollback();
      throw this.#isConnectionUsable ? error : this.#rolledBackError(CONNECTION_LOST, error);
    }
  }

  /** Runs the callback, and resolves to its result if the transaction can commit. */
  async run<T>(work: (confine: Confine) => T | PromiseLike<T>): Promise<T> {
    let result: T;
    try {
      result = await work(
        (method) =>
          (...args) =>
            this.#enqueue(method, args),
      );
    } catch (error) {
      await this.#finishStatements();
      // The callback's own error would say that nothing was committed.
      throw this.#fatalError instanceof OutcomeUnknownError ? this.#endedError(error) : error;
    }

    // With `forEach(async …)`, a commit would keep the debit and lose the credit that was to follow it.
    const hasReturnedEarly = this.#pendingStatements > 0;
    await this.#finishStatements();
    if (this.#fatalError !== undefined) throw this.#fatalError;
    if (hasReturnedEarly) throw this.#lateStatementError();
    return result;
  }

  async commit(): Promise<void> {
    try {
      await this.#inTime(this.#connection.commit());
    } catch (error) {
      if (this.#connection.isRefusedCommit(error)) throw error;
      throw new OutcomeUnknownError(this.#plan.lease.key, "the database didn't confirm the commit", error);
    }
  }

  async rollback(): Promise<void> {
    if (!this.#needsRollback) return;
    this.#needsRollback = false;
    await this.#cleanUp(() => this.#connection.rollback());
  }

  async release(): Promise<void> {
    await this.#cleanUp(() => this.#connection.release());
    if (!this.#isConnectionUsable) this.#connection.destroy();
  }

  /**
   * Sends one statement at a time. Suppose that the callback starts two with `Promise.all`, and MySQL rolls back because the first one
   * deadlocks. If the second were already in the driver's queue, it would commit by itself, without a guard.
   */
  async #enqueue(method: DriverMethod, args: unknown[]): Promise<unknown> {
    // By now, the connection may be in another caller's transaction.
    if (this.#isCallbackDone) {
      this.#fatalError ??= this.#lateStatementError();
      throw this.#fatalError;
    }

    const copies = args.map((arg) => copyOf(arg));
    this.#pendingStatements++;
    const result = this.#queue
      .then(() => this.#send(method, copies))
      .finally(() => this.#pendingStatements--);
    this.#queue = result.catch(() => undefined);
    return result;
  }

  async #send(method: DriverMethod, args: unknown[]): Promise<unknown> {
    this.#fatalError ??= this.#refusalOf(args);
    if (this.#fatalError !== undefined) throw this.#fatalError;

    this.#mayHaveHiddenCommit ||= this.#connection.hiddenCommit.test(sqlOf(args[0]));

    let result: unknown;
    try {
      result = await method(...args);
    } catch (error) {
      this.#failure ??= error;
      await this.#checkState(this.#connection.stateAfter(error));
      throw this.#isConnectionUsable ? error : this.#rolledBackError(CONNECTION_LOST, error);
    }

    this.#failure = undefined;
    if (this.#connection.mayHaveEnded(result)) {
      const state = await this.#checkState(this.#connection.stateAfter());
      if (state !== "open") this.#fatalError = this.#endedError();
    }
    return result;
  }

  /** Catches the usual mistakes before they do harm. A commit inside a procedure or a list of statements only shows in the server's state. */
  #refusalOf(args: readonly unknown[]): Error | undefined {
    const { call } = this.#plan;
    const [statement] = args;
    const { submit, callback } = Object(statement) as Record<string, unknown>;
    // We wouldn't learn when such a statement has finished, or whether it has failed.
    if ([...args, submit, callback].some((each) => typeof each === "function")) {
      return new InvalidOptionError(
        "tx.query(statement)",
        "a statement that returns a promise",
        "a callback, a cursor or a stream",
      );
    }

    const [keyword] = this.#connection.endingStatement.exec(sqlOf(statement)) ?? [];
    if (keyword === undefined) return undefined;
    return new NoTransactionError(
      call,
      `${keyword.toUpperCase()}, which can't run inside its transaction. Return from the callback to commit, and throw to roll back`,
    );
  }

  /**
   * Asking before the commit also tells a holder that was frozen that the server has rolled back. If its COMMIT were the first to
   * meet the closed connection, the outcome would be unknown.
   */
  async #finishStatements(): Promise<void> {
    this.#isCallbackDone = true;
    try {
      await this.#inTime(this.#queue);
    } catch (error) {
      this.#fatalError ??= this.#rolledBackError(CONNECTION_LOST, error);
    }
    if (this.#fatalError !== undefined) return;

    const state = await this.#checkState(this.#connection.finalState());
    if (state === "failed") this.#fatalError = this.#rolledBackError(STATEMENT_FAILED, this.#failure);
  }

  /** Sets the fatal error if the transaction is over. */
  async #checkState(reply: Promise<TransactionState>): Promise<TransactionState> {
    try {
      const state = await this.#inTime(reply);
      if (state === "rolled-back") this.#fatalError = this.#rolledBackError(STATEMENT_FAILED, this.#failure);
      if (state === "ended") this.#fatalError = this.#endedError(this.#failure);
      return state;
    } catch (error) {
      this.#isConnectionUsable = false;
      this.#fatalError = this.#rolledBackError(CONNECTION_LOST, error);
      return "rolled-back";
    }
  }

  async #cleanUp(step: () => Promise<unknown>): Promise<void> {
    try {
      if (this.#isConnectionUsable) await this.#inTime(step());
    } catch {
      // This doesn't change the outcome. The connection is destroyed instead, which ends its session.
      this.#isConnectionUsable = false;
    }
  }

  /** Bounds the wait for one of our own steps. By default, both drivers wait forever on a connection that has gone silent. */
  #inTime<T>(step: Promise<T>): Promise<T> {
    const { guardOptions, idleTimeoutMs } = this.#plan;
    const limitMs = Math.min(guardOptions.waitMs + idleTimeoutMs + MARGIN_MS, MAX_WAIT_MS);
    return new Promise((resolve, reject) => {
      const timer = realTime.setTimeout(() => {
        this.#isConnectionUsable = false;
        reject(new NoReplyError(`the database didn't reply within ${limitMs} ms`));
      }, limitMs);
      step.finally(() => realTime.clearTimeout(timer)).then(resolve, reject);
    });
  }

  #lateStatementError(): Error {
    return new NoTransactionError(
      this.#plan.call,
      "a statement that outlasted its callback; await every statement inside the callback",
    );
  }

  #rolledBackError(why: string, cause: unknown): Error {
    if (this.#mayHaveHiddenCommit) return this.#endedError(cause);
    return new RolledBackError(this.#plan.lease.key, why, cause);
  }

  #endedError(cause?: unknown): Error {
    return new OutcomeUnknownError(
      this.#plan.lease.key,
      "one of the callback's statements may have committed the transaction",
      cause,
    );
  }
}

/** A statement's text from its first keyword on. Both drivers take it as a string or in an object. */
function sqlOf(statement: unknown): string {
  const { text, sql } = Object(statement) as Record<string, unknown>;
  const source = [statement, text, sql].find((each) => typeof each === "string") ?? "";
  return source.replace(LEADING_COMMENTS, "");
}

/** Copies arrays and plain objects down to the rows of a bulk insert. The caller may reuse them while its statement waits in our queue. */
function copyOf(value: unknown, depth = 4): unknown {
  if (depth === 0 || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((each) => copyOf(each, depth - 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, copyOf(each, depth - 1)]));
}
