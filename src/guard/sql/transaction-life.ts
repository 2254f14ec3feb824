/**
 * The life of a guarded transaction, as a state machine. It decides whether the transaction may commit, and
 * which error the caller gets. It has no timer and sends nothing; `run-transaction.ts` does that.
 *
 *     beginning ──► running ──► finishing ──► committing ──► committed
 *         │            │            │              │
 *         └────────────┴────────────┴──────────────┴───────► not committed, or unknown
 *
 *     beginning    The guard's statement checks the token.
 *     running      The callback runs. Only now may it start a statement.
 *     finishing    Its last statements finish, and the server is asked whether the transaction is still open.
 *     committing   COMMIT has been sent.
 *
 * A failure doesn't end the transaction at once, because the callback may go on. It leaves a {@link Veto},
 * which is never lifted. Of several failures, the first counts (`veto`), unless a later one is about what the
 * server has done with the transaction (`#overrule`).
 */
import { OutcomeUnknownError, reportsCompletedWork, StaleTokenError } from "../../core/errors/errors.js";
import { causeChainOf } from "../../core/errors/format.js";
import type { Stop } from "../shared/lease.js";
import type { Sql } from "./statement-list.js";
import { takesSessionLock } from "./statement.js";
import type { TransactionPlan, TransactionState } from "./transaction-connection.js";
import {
  CONNECTION_LOST,
  INNER_ROLLBACK,
  STATEMENT_FAILED,
  type RollbackReason,
  type TransactionErrors,
} from "./transaction-errors.js";

type Phase = "beginning" | "running" | "finishing" | "committing" | "committed" | Failure["outcome"];

/** The ending of a call that rejects. @internal */
export interface Failure {
  readonly outcome: "not committed" | "unknown";
  readonly error: unknown;
}

/** Why the transaction can no longer commit. From then on, none of the caller's statements is sent. */
interface Veto extends Failure {
  readonly error: Error;
  /** True if an ORM has rolled back its transaction on `tx`. */
  readonly isInnerRollback?: boolean;
  /** True once one of the caller's statements has failed because of the veto, or has caused it. */
  readonly hasFailedStatement?: boolean;
}

/** What the server says about the transaction. Without an answer, the connection is lost. @internal */
export type ServerAnswer = TransactionState | "no answer";

/** The connection's method that shows the transaction's state after the last statement. @internal */
export type LastQuestion = "finalState" | "stateAfter" | "none";

/** @internal */
export interface CallbackFailure {
  readonly thrown: unknown;
  /** The caller's error, unless the outcome turns out to be unknown. */
  readonly preferred: unknown;
}

/** @internal */
export class TransactionLife {
  #phase: Phase = "beginning";
  #veto: Veto | undefined;
  #connection: "reusable" | "may hold a session lock" | "lost" = "reusable";
  /** True once a statement has been sent that may commit without showing it, such as MySQL's CALL. */
  #mayHaveHiddenCommit = false;
  /** The driver's first error since the last statement that succeeded. */
  #statementError: unknown;
  readonly #isOnePlainStatement: boolean;
  readonly #idleTimeoutMs: number;
  readonly #errors: TransactionErrors;

  constructor(plan: TransactionPlan, errors: TransactionErrors) {
    this.#isOnePlainStatement = plan.onlyStatement?.isPlain === true;
    this.#idleTimeoutMs = plan.idleTimeoutMs;
    this.#errors = errors;
  }

  // The arrows

  onGuardPassed(): void {
    this.#phase = "running";
  }

  onCallbackSucceeded(): void {
    this.#phase = "finishing";
  }

  /** The callback or its returned work has failed. Pass the result to {@link errorOfCallback}. */
  onCallbackFailed(thrown: unknown): CallbackFailure {
    this.#phase = "finishing";
    return { thrown, preferred: this.#preferredError(thrown) };
  }

  /** Throws unless COMMIT may be sent. */
  startCommit(stop: Stop | undefined): void {
    this.assertCanCommit(stop);
    this.#phase = "committing";
    // All of the caller's statements have run, including the one that releases an advisory lock.
    if (this.#connection === "may hold a session lock") this.#connection = "reusable";
  }

  onCommitted(): void {
    this.#phase = "committed";
  }

  /** COMMIT has failed with an error that proves nothing. Returns the error for the caller. */
  onCommitUnconfirmed(cause: unknown): Error {
    this.#phase = "unknown";
    return this.#errors.unconfirmedCommit(cause);
  }

  /** Ends a transaction that `thrown` has interrupted, after the attempt to roll it back. */
  endAfterRollback(thrown: unknown): Failure {
    const error = this.#errorAfterRollback(thrown);
    this.#phase = error instanceof OutcomeUnknownError ? "unknown" : "not committed";
    return { outcome: this.#phase, error };
  }

  // Vetoes

  /** Keeps the transaction from committing. Returns the error of the veto that counts. */
  veto(error: Error): Error {
    return this.#keepFirst({ outcome: "not committed", error });
  }

  /**
   * Throws if there is a veto, or a reason to stop. A payout with `if (signal.aborted) return` between its
   * debit and its credits returns as if it were complete.
   */
  assertCanCommit(stop: Stop | undefined): void {
    if (stop !== undefined) this.#keepFirst(this.#rolledBack(stop, stop.cause));
    if (this.#veto !== undefined) throw this.#veto.error;
  }

  onConnectionLost(cause: unknown): void {
    this.#connection = "lost";
    this.#keepFirst(this.#rolledBack(CONNECTION_LOST, cause));
  }

  /** Only the guarded transaction can undo the ORM's work. */
  onInnerRollback(): void {
    this.#keepFirst({ ...this.#rolledBack(INNER_ROLLBACK, this.#statementError), isInnerRollback: true });
  }

  // The caller's statements

  /** Throws after the callback, because by then the connection may be in another caller's transaction. */
  assertRunning(): void {
    if (this.#phase !== "running") throw this.veto(this.#errors.lateStatement());
  }

  /** Throws unless the statement may be sent. */
  startStatement(sql: Sql, stop: Stop | undefined): void {
    const refusal = this.#errors.refusalOf(sql);
    if (refusal !== undefined) this.veto(refusal);
    this.assertCanCommit(stop);

    this.#mayHaveHiddenCommit ||= sql.mayHideCommit;
    if (takesSessionLock(sql)) this.#connection = "may hold a session lock";
  }

  onDriverSucceeded(): void {
    this.#statementError = undefined;
  }

  onDriverFailed(error: unknown): void {
    this.#statementError ??= error;
  }

  /** One of the caller's statements rejects, whether or not it was sent. */
  onStatementRejected(): void {
    if (this.#veto !== undefined) this.#veto = { ...this.#veto, hasFailedStatement: true };
  }

  // The server's answers

  /** A statement's result has suggested that it has ended the transaction. Only "open" disproves that. */
  onAnswerAfterResult(answer: ServerAnswer): void {
    if (answer !== "open") this.#overrule(this.#hiddenCommit());
  }

  onAnswerAfterError(answer: ServerAnswer): void {
    // The callback can still roll back to a savepoint.
    if (answer !== "failed") this.#acceptAnswer(answer);
  }

  onLastAnswer(answer: ServerAnswer): void {
    this.#acceptAnswer(answer);
    // Without a connection, nothing can show that a procedure hasn't committed.
    if (this.#mayHaveHiddenCommit && this.isConnectionLost)
      this.#overrule(this.#hiddenCommit(this.#veto?.error));
  }

  // The state

  get isConnectionLost(): boolean {
    return this.#connection === "lost";
  }

  get mayHoldSessionLock(): boolean {
    return this.#connection === "may hold a session lock";
  }

  /** False if {@link lastQuestion} will never be "finalState". */
  get needsFinalState(): boolean {
    return !this.#isOnePlainStatement;
  }

  /**
   * Asking before the commit also tells a holder that was frozen that the server has rolled back. If its
   * COMMIT were the first to meet the closed connection, the outcome would be unknown.
   */
  lastQuestion(elapsedMs: number): LastQuestion {
    if (this.#veto?.outcome === "unknown") return "none";
    // Suppose that a procedure commits and begins another transaction, and we then refuse a statement. Only
    // the server can tell that our error would hide a commit.
    if (this.#veto !== undefined && !this.#mayHaveHiddenCommit) return "none";
    if (this.needsFinalState) return "finalState";

    // The reply to one plain statement has already shown the state, unless the idle timeout may have passed.
    return elapsedMs < this.#idleTimeoutMs / 2 ? "none" : "stateAfter";
  }

  /** The error for the caller, once the last question has been answered. */
  errorOfCallback({ thrown, preferred }: CallbackFailure): unknown {
    // The callback's own error would say that nothing was committed.
    return this.#veto?.outcome === "unknown" ? this.#errors.hiddenCommit(thrown) : preferred;
  }

  /** The driver's error, unless the loss of the connection explains it. */
  errorOfRequest(error: unknown): unknown {
    return this.isConnectionLost ? this.#rolledBack(CONNECTION_LOST, error).error : error;
  }

  // Which error wins

  /** Later failures tend to follow from the first, which is therefore the one to report. */
  #keepFirst(veto: Veto): Error {
    this.#veto ??= veto;
    return this.#veto.error;
  }

  /**
   * Suppose that we refuse a statement, and then learn that a procedure before it has committed. The refusal
   * would tell the caller that nothing was committed, and a retry would apply the work twice.
   */
  #overrule(veto: Veto): void {
    this.#veto = veto;
  }

  #acceptAnswer(answer: ServerAnswer): void {
    switch (answer) {
      case "failed":
      case "rolled-back":
        return this.#overrule(this.#rolledBack(STATEMENT_FAILED, this.#statementError));
      case "ended":
        return this.#overrule(this.#hiddenCommit(this.#statementError));
      case "open":
      case "no answer":
        return;
    }
  }

  /** Chooses between the callback's error and the veto that may have caused it. */
  #preferredError(thrown: unknown): unknown {
    const veto = this.#veto;
    if (veto?.hasFailedStatement !== true) return thrown;
    if (thrown === this.#statementError || reportsCompletedWork(thrown)) return thrown;
    // Suppose one branch of a `Promise.all` fails, the ORM rolls back, and we refuse the other branch's next
    // statement. That refusal must not replace the first branch's error.
    if (veto.isInnerRollback === true && !causeChainOf(thrown).includes(veto.error)) return thrown;
    // Drizzle wraps our error in one without a code, and Kysely may throw an unrelated one as it cleans up.
    return veto.error;
  }

  /**
   * If one of the guard's own requests has failed, the rollback has shown whether the server has ended the
   * session, as it does after the idle timeout.
   */
  #errorAfterRollback(thrown: unknown): unknown {
    // Drops the guard's advice to roll back.
    if (this.#phase === "beginning" && thrown instanceof StaleTokenError)
      return new StaleTokenError(thrown.key, thrown);

    const isOfOwnRequest = this.#phase === "beginning" || this.#phase === "committing";
    return isOfOwnRequest ? this.errorOfRequest(thrown) : thrown;
  }

  /** After a hidden commit, a rollback would only undo the transaction that has followed the guarded one. */
  #rolledBack(reason: RollbackReason, cause: unknown): Veto {
    if (this.#mayHaveHiddenCommit) return this.#hiddenCommit(cause);
    return { outcome: "not committed", error: this.#errors.rolledBack(reason, cause) };
  }

  #hiddenCommit(cause?: unknown): Veto {
    return { outcome: "unknown", error: this.#errors.hiddenCommit(cause) };
  }
}
