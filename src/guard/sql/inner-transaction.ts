/**
 * The transaction that an ORM opens on a guard's `tx`, as its migrator does. It joins the guarded
 * transaction: its BEGIN, COMMIT and ROLLBACK are never sent, so only the guard commits.
 *
 * A savepoint would let it roll back by itself, but would break migrations. PostgreSQL 17 and later only let
 * a transaction use a value that it has added to an enum if it has created that enum outside any savepoint.
 */
import { NoTransactionError } from "../../core/errors/errors.js";
import { onlyStatementOf, releasesSessionLock } from "./statement.js";
import type { Sql } from "./statement-list.js";

/** @internal */
export type InnerCommand = "BEGIN" | "COMMIT" | "ROLLBACK";

/**
 * Only the bare commands match. With modes, `AND CHAIN` or a second statement, they are refused like any
 * other statement that would end the transaction.
 */
const COMMANDS: Readonly<Record<InnerCommand, RegExp>> = {
  BEGIN: /^(BEGIN(\s+(WORK|TRANSACTION))?|START\s+TRANSACTION)$/i,
  COMMIT: /^(COMMIT|END)(\s+(WORK|TRANSACTION))?$/i,
  ROLLBACK: /^(ROLLBACK|ABORT)(\s+(WORK|TRANSACTION))?$/i,
};

/**
 * What one of the caller's statements is to the inner transaction. "unlock" releases an advisory lock after a
 * ROLLBACK. @internal
 */
export type InnerStep = InnerCommand | "second BEGIN" | "unlock" | "ordinary";

/** @internal */
export class InnerTransaction {
  readonly #call: string;
  #state: "none" | "open" | "rolled-back" = "none";

  constructor(call: string) {
    this.#call = call;
  }

  stepFor(sql: Sql): InnerStep {
    const command = commandIn(sql);
    if (command === "BEGIN") return this.#state === "open" ? "second BEGIN" : command;
    if (command !== undefined && this.#state === "open") return command;
    return this.#state === "rolled-back" && releasesSessionLock(sql) ? "unlock" : "ordinary";
  }

  onSucceeded(command: InnerCommand): void {
    this.#state = STATE_AFTER[command];
  }

  /** A commit would keep the first half of a transaction that its owner never finished. */
  errorAtEnd(): Error | undefined {
    if (this.#state !== "open") return undefined;
    const what = "to commit, because a transaction on tx is still open. Commit it first";
    return new NoTransactionError(this.#call, what);
  }
}

const STATE_AFTER = { BEGIN: "open", COMMIT: "none", ROLLBACK: "rolled-back" } as const;

function commandIn(sql: Sql): InnerCommand | undefined {
  const statement = onlyStatementOf(sql);
  return (Object.keys(COMMANDS) as InnerCommand[]).find((command) => COMMANDS[command].test(statement));
}
