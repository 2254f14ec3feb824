/**
 * Runs a guarded transaction. This file sends the requests, keeps the time, and reports what happens to a
 * {@link TransactionLife}, which decides how the transaction ends.
 */
import { formatMs } from "../../core/errors/format.js";
import { ReturnedWork } from "../../core/locker/lease/returned-work.js";
import { MAX_TIMER_MS } from "../../core/protocol/time.js";
import { realTime } from "../../core/runtime/real-time.js";
import { inTurn } from "./in-turn.js";
import { InnerTransaction } from "./inner-transaction.js";
import { leadershipOf, stopOf, type Stop } from "../shared/lease.js";
import { callInside, type OuterTransaction } from "./nesting.js";
import { reportingRejection } from "../shared/rejection.js";
import { NoReplyError } from "../shared/server-error.js";
import type { Sql } from "./statement-list.js";
import { copyOf } from "./statement.js";
import type {
  Confine,
  DriverMethod,
  TransactionConnection,
  TransactionPlan,
  TransactionPool,
  TransactionState,
} from "./transaction-connection.js";
import { TransactionErrors } from "./transaction-errors.js";
import { TransactionLife, type ServerAnswer } from "./transaction-life.js";

/** How much longer than a timeout on the server we wait for its effect. @internal */
export const MARGIN_MS = 5_000;

/**
 * Resolves only after the commit. Any rejection but `OUTCOME_UNKNOWN` means that no statement on `tx` was
 * committed. @internal
 */
export async function runTransaction<Tx, T>(
  pool: TransactionPool<Tx>,
  plan: TransactionPlan,
  callback: (tx: Tx) => T | PromiseLike<T>,
): Promise<T> {
  const { lease, leases, waitMs } = plan;
  const run = async (): Promise<T> => runOn(new Transaction(await pool.connect(), plan), callback);
  return reportingRejection(lease, () => inTurn({ pool: pool.identity, leases, waitMs }, run));
}

async function runOn<Tx, T>(
  transaction: Transaction<Tx>,
  callback: (tx: Tx) => T | PromiseLike<T>,
): Promise<T> {
  try {
    await transaction.begin();
    const result = await transaction.run(callback);
    await transaction.commit();
    return result;
  } catch (error) {
    throw await transaction.rollBackAfter(error);
  } finally {
    await transaction.release();
  }
}

class Transaction<Tx> implements OuterTransaction {
  hasCallbackSucceeded = false;
  readonly committed: Promise<boolean>;
  #announceEnd!: (hasCommitted: boolean) => void;
  readonly #connection: TransactionConnection<Tx>;
  readonly #plan: TransactionPlan;
  readonly #errors: TransactionErrors;
  readonly #life: TransactionLife;
  readonly #inner: InnerTransaction | undefined;
  readonly #startedAtMs = realTime.monotonicMs();
  /** Resolves when the caller's statements so far have finished. */
  #queue: Promise<unknown> = Promise.resolve();
  #pendingStatements = 0;

  constructor(connection: TransactionConnection<Tx>, plan: TransactionPlan) {
    this.#connection = connection;
    this.#plan = plan;
    this.#errors = new TransactionErrors(plan);
    this.#life = new TransactionLife(plan, this.#errors);
    this.#inner = connection.innerResult && new InnerTransaction(plan.call);
    this.committed = new Promise((resolve) => (this.#announceEnd = resolve));
    connection.events.on("error", this.#loseConnection);
  }

  fail(error: Error): void {
    this.#life.veto(error);
  }

  // The steps

  async begin(): Promise<void> {
    await this.#inTime(this.#connection.begin(this.#plan, this.#life.needsFinalState));
    this.#life.onGuardPassed();
  }

  /** Runs the callback, and resolves to its result once its work and its statements have finished. */
  async run<T>(callback: (tx: Tx) => T | PromiseLike<T>): Promise<T> {
    // This comes after the guard, so that a stale holder learns that it is stale.
    this.#life.assertCanCommit(this.#stop());

    const confine: Confine =
      (method) =>
      (...args) => {
        this.#refuseCursor(args);
        return this.#enqueue(method, args);
      };
    let failing: Promise<unknown> | undefined;
    const onFailure = (error: unknown): Promise<unknown> => (failing ??= this.#finishAfterFailure(error));

    let result: T;
    try {
      result = await callInside(this, () => callback(this.#connection.tx(confine)));
      // With `recipients.map(async …)`, the credits are still to come.
      await ReturnedWork.in(result)?.finish(this.#plan.leases[0].key, (error) => void onFailure(error));
    } catch (error) {
      throw await onFailure(error);
    }

    await this.#finishAfterSuccess();
    return result;
  }

  async commit(): Promise<void> {
    this.#life.startCommit(this.#stop());
    try {
      await this.#inTime(this.#connection.commit());
    } catch (error) {
      throw this.#connection.isRefusedCommit(error) ? error : this.#life.onCommitUnconfirmed(error);
    }
    this.#life.onCommitted();
    this.#announceEnd(true);
  }

  /** Resolves to the error for the caller. */
  async rollBackAfter(thrown: unknown): Promise<unknown> {
    this.#announceEnd(false);
    // An advisory lock survives a rollback, and we may have refused the statement that releases it. The
    // pooled connection would then block every later migration. Closing it without a ROLLBACK also makes
    // PgBouncer discard the session.
    if (this.#life.mayHoldSessionLock) this.#loseConnection(undefined);
    await this.#cleanUp(() => this.#connection.rollback());

    const { outcome, error } = this.#life.endAfterRollback(thrown);
    const leadership = leadershipOf(this.#plan.lease);
    if (outcome === "not committed" && leadership?.signal.aborted === true) leadership.onRollback(error);
    return error;
  }

  async release(): Promise<void> {
    await this.#cleanUp(async () => this.#connection.restore?.());
    // A destroyed connection keeps our listener, because another error would crash the process.
    if (this.#life.isConnectionLost) return;
    this.#connection.events.off("error", this.#loseConnection);
    this.#connection.release();
  }

  // The caller's statements

  /**
   * We wouldn't learn when a cursor, a stream or a statement with a callback has finished, or whether it has
   * failed. This throws synchronously, because the caller expects no promise and wouldn't handle a rejection.
   */
  #refuseCursor(args: readonly unknown[]): void {
    const { submit, callback } = Object(args[0]) as Record<string, unknown>;
    if (![...args, submit, callback].some((each) => typeof each === "function")) return;

    const error = this.#errors.cursor();
    this.#life.veto(error);
    throw error;
  }

  /**
   * Sends one statement at a time. Suppose that the callback starts two with `Promise.all`, and MySQL rolls
   * back because the first one deadlocks. If the second were already in the driver's queue, it would commit
   * by itself, without a guard.
   */
  async #enqueue(method: DriverMethod, args: unknown[]): Promise<unknown> {
    this.#life.assertRunning();

    const copies = args.map((arg) => copyOf(arg));
    this.#pendingStatements++;
    const result = this.#queue
      .then(() => this.#send(method, copies))
      .catch((error: unknown) => {
        this.#life.onStatementRejected();
        throw error;
      })
      .finally(() => this.#pendingStatements--);
    this.#queue = result.catch(() => undefined);
    return result;
  }

  async #send(method: DriverMethod, args: unknown[]): Promise<unknown> {
    const sql = this.#connection.sqlOf(args);
    const step = this.#inner?.stepFor(sql) ?? "ordinary";
    switch (step) {
      case "ordinary":
        return this.#sendOrdinary(method, args, sql);
      case "second BEGIN":
        throw this.#life.veto(this.#errors.secondBegin());
      case "unlock":
        // Kysely's migrator sends this as it cleans up, and a refusal would replace the migration's error.
        // The lock ends with the session, which `rollBackAfter` closes.
        return this.#connection.innerResult?.("SELECT");
      case "BEGIN":
        this.#life.assertCanCommit(this.#stop());
        break;
      case "COMMIT":
        this.#life.assertCanCommit(this.#stop());
        // This fails after a failed statement. Otherwise the ORM would report success for work that is lost.
        await this.#execute(method, ["SELECT 1"]);
        break;
      case "ROLLBACK":
        // The ROLLBACK itself resolves, because the ORM would throw its error instead of the one that has
        // caused it.
        this.#life.onInnerRollback();
        break;
    }
    this.#inner?.onSucceeded(step);
    return this.#connection.innerResult?.(step);
  }

  async #sendOrdinary(method: DriverMethod, args: unknown[], sql: Sql): Promise<unknown> {
    this.#life.startStatement(sql, this.#stop());
    const result = await this.#execute(method, args);
    if (this.#connection.mayHaveEnded(result))
      this.#life.onAnswerAfterResult(await this.#answerTo(this.#connection.stateAfter()));
    return result;
  }

  async #execute(method: DriverMethod, args: unknown[]): Promise<unknown> {
    try {
      const result = await method(...args);
      this.#life.onDriverSucceeded();
      return result;
    } catch (error) {
      this.#life.onDriverFailed(error);
      this.#life.onAnswerAfterError(await this.#answerTo(this.#connection.stateAfter(error)));
      throw this.#life.errorOfRequest(error);
    }
  }

  // After the callback

  async #finishAfterSuccess(): Promise<void> {
    // With `forEach(async …)`, a commit would keep the debit and lose the credit that was to follow it.
    const hasReturnedEarly = this.#pendingStatements > 0;
    this.hasCallbackSucceeded = true;
    this.#life.onCallbackSucceeded();
    await this.#finishStatements();

    if (hasReturnedEarly) this.#life.veto(this.#errors.lateStatement());
    const unfinished = this.#inner?.errorAtEnd();
    if (unfinished !== undefined) this.#life.veto(unfinished);
  }

  /** Resolves to the error for the caller. */
  async #finishAfterFailure(thrown: unknown): Promise<unknown> {
    const failure = this.#life.onCallbackFailed(thrown);
    await this.#finishStatements();
    return this.#life.errorOfCallback(failure);
  }

  async #finishStatements(): Promise<void> {
    try {
      await this.#inTime(this.#queue);
    } catch (error) {
      this.#loseConnection(error);
    }

    const question = this.#life.lastQuestion(realTime.monotonicMs() - this.#startedAtMs);
    if (question !== "none") this.#life.onLastAnswer(await this.#answerTo(this.#connection[question]()));
  }

  // The lease, the connection and the clock

  #stop(): Stop | undefined {
    return stopOf(this.#plan.lease, this.#plan.onlyStatement !== undefined);
  }

  /** Frees the connection's place in the pool at once, because the callback may be waiting for that place. */
  readonly #loseConnection = (cause: unknown): void => {
    if (this.#life.isConnectionLost) return;
    this.#life.onConnectionLost(cause);
    this.#connection.destroy();
  };

  async #answerTo(question: Promise<TransactionState>): Promise<ServerAnswer> {
    try {
      return await this.#inTime(question);
    } catch (error) {
      this.#loseConnection(error);
      return "no answer";
    }
  }

  async #cleanUp(step: () => Promise<unknown>): Promise<void> {
    try {
      if (!this.#life.isConnectionLost) await this.#inTime(step());
    } catch (error) {
      // This doesn't change the outcome. The connection is destroyed instead, which ends its session.
      this.#loseConnection(error);
    }
  }

  /**
   * Bounds the wait for one of our own steps. By default, both drivers wait forever on a connection that has
   * gone silent.
   */
  #inTime<T>(step: Promise<T>): Promise<T> {
    const { waitMs, idleTimeoutMs } = this.#plan;
    const limitMs = Math.min(waitMs + idleTimeoutMs + MARGIN_MS, MAX_TIMER_MS);
    return new Promise((resolve, reject) => {
      const timer = realTime.setTimeout(() => {
        const error = new NoReplyError(`the database didn't reply within ${formatMs(limitMs)}`);
        reject(error);
        this.#loseConnection(error);
      }, limitMs);
      step.finally(() => realTime.clearTimeout(timer)).then(resolve, reject);
    });
  }
}
