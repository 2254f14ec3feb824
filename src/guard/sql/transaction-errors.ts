/** Words the errors of a guarded transaction. `transaction-life.ts` decides which of them the caller gets. */
import {
  InvalidOptionError,
  NoTransactionError,
  OutcomeUnknownError,
  RolledBackError,
} from "../../core/errors/errors.js";
import { endOf } from "../shared/lease.js";
import { GUARD_COMMENT, nestingError } from "./nesting.js";
import type { Sql } from "./statement-list.js";
import type { TransactionPlan } from "./transaction-connection.js";

/** Why a transaction was rolled back, and what to do about it. @internal */
export interface RollbackReason {
  readonly why: string;
  readonly todo?: string;
}

/** @internal */
export const CONNECTION_LOST: RollbackReason = {
  why: "its connection failed, or was idle for longer than idleTimeoutMs",
};
/** @internal */
export const STATEMENT_FAILED: RollbackReason = { why: "one of its statements failed" };
/** @internal */
export const INNER_ROLLBACK: RollbackReason = {
  why: "a transaction on tx was rolled back",
  todo: "To undo only a part of the work, use a savepoint instead of that transaction",
};

/** @internal */
export class TransactionErrors {
  readonly #call: string;
  readonly #key: string;
  readonly #lease: object;

  constructor({ call, leases, lease }: TransactionPlan) {
    this.#call = call;
    this.#key = leases[0].key;
    this.#lease = lease;
  }

  // Not committed

  rolledBack(reason: RollbackReason, cause: unknown): Error {
    // A frozen holder wakes up to both a closed connection and a lost lock. It has to learn of the lock.
    const end = endOf(this.#lease);
    const what = "rolled back its transaction";
    return new RolledBackError(this.#key, { ...(end ?? reason), what }, end?.cause ?? cause);
  }

  /**
   * Undefined if the statement may be sent.
   *
   * Suppose a migration's file ends in COMMIT. If it were sent, the migrator's journal entry would be
   * refused, and every start would apply the file again. A commit inside a procedure only shows in the
   * server's state.
   */
  refusalOf({ text, refusal }: Sql): Error | undefined {
    if (text.includes(GUARD_COMMENT)) return nestingError(this.#call);
    return refusal === undefined ? undefined : new NoTransactionError(this.#call, refusal);
  }

  lateStatement(): Error {
    const what = "a statement that outlasted its callback; await every statement inside the callback";
    return new NoTransactionError(this.#call, what);
  }

  secondBegin(): Error {
    const what = "a second BEGIN, because only one transaction can be open on tx. Await the first";
    return new NoTransactionError(this.#call, what);
  }

  cursor(): Error {
    const rule = "a statement that returns a promise";
    return new InvalidOptionError("query(statement)", rule, "a callback, a cursor or a stream");
  }

  // Unknown

  hiddenCommit(cause?: unknown): Error {
    const why = "one of your statements may have committed the transaction";
    return new OutcomeUnknownError(this.#key, why, cause);
  }

  unconfirmedCommit(cause: unknown): Error {
    return new OutcomeUnknownError(this.#key, "the database didn't confirm the commit", cause);
  }
}
