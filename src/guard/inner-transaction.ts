/**
 * The transaction that an ORM opens on a guard's `tx`, as its migrator does. It becomes a savepoint, so only
 * the guard commits. The caller's text is never sent: it only selects one of our own statements.
 */
import { NoTransactionError } from "../core/errors/errors.js";
import { withoutComments } from "./statement.js";

/** @internal */
export type InnerCommand = "BEGIN" | "COMMIT" | "ROLLBACK";

/**
 * Only the bare commands match. With modes, `AND CHAIN` or a second statement, they are refused like any
 * other statement that would end the transaction.
 */
const COMMANDS: Readonly<Record<InnerCommand, RegExp>> = {
  BEGIN: /^(BEGIN(\s+(WORK|TRANSACTION))?|START\s+TRANSACTION)[\s;]*$/i,
  COMMIT: /^(COMMIT|END)(\s+(WORK|TRANSACTION))?[\s;]*$/i,
  ROLLBACK: /^(ROLLBACK|ABORT)(\s+(WORK|TRANSACTION))?[\s;]*$/i,
};

const SAVEPOINT = "SAVEPOINT quorum_lock_inner";
/**
 * After a failed statement, a real COMMIT would roll back without an error, and Drizzle would report success.
 * RELEASE fails instead, and leaves the savepoint open for the ORM's ROLLBACK.
 */
const STATEMENTS: Readonly<Record<InnerCommand, string>> = {
  BEGIN: SAVEPOINT,
  COMMIT: `RELEASE ${SAVEPOINT}`,
  ROLLBACK: `ROLLBACK TO ${SAVEPOINT}; RELEASE ${SAVEPOINT}`,
};

/** What to do with one of the caller's statements. @internal */
export type InnerStep =
  | { readonly kind: "ordinary" }
  | { readonly kind: "replaced"; readonly command: InnerCommand; readonly statement: string }
  | { readonly kind: "refused"; readonly error: Error };

/**
 * `client` stands for what the caller takes for one connection: `tx`, or one from `tx.connect()`. @internal
 */
export class InnerTransaction {
  readonly #call: string;
  /** Undefined unless one is open. */
  #open: { readonly client: object; hasOtherStatements: boolean } | undefined;

  constructor(call: string) {
    this.#call = call;
  }

  /** Call this for every statement, in the order in which they are sent. */
  stepFor(sql: string, client: object): InnerStep {
    const command = commandIn(sql);
    const open = this.#open;
    if (command === "BEGIN") {
      if (open === undefined) return replaced(command);
      return this.#refused("a second BEGIN, because only one transaction can be open on tx. Await the first");
    }
    if (open === undefined) return { kind: "ordinary" };

    if (client !== open.client) open.hasOtherStatements = true;
    if (client !== open.client || command === undefined) return { kind: "ordinary" };
    // Suppose a credit runs beside an ORM's transaction, in `Promise.allSettled`. On a real pool, it would
    // survive that transaction's rollback. Here it would be undone, although it has reported success.
    if (command === "ROLLBACK" && open.hasOtherStatements) {
      return this.#refused(
        "a ROLLBACK that would also undo statements from outside its transaction. While a transaction is open on tx, run every statement in it",
      );
    }
    return replaced(command);
  }

  onSucceeded(command: InnerCommand, client: object): void {
    this.#open = command === "BEGIN" ? { client, hasOtherStatements: false } : undefined;
  }

  /** A commit would keep the first half of a transaction that its owner never finished. */
  errorAtEnd(): Error | undefined {
    if (this.#open === undefined) return undefined;
    const what = "to commit, because a transaction on tx is still open. Commit it or roll it back first";
    return new NoTransactionError(this.#call, what);
  }

  #refused(what: string): InnerStep {
    return { kind: "refused", error: new NoTransactionError(this.#call, what) };
  }
}

function commandIn(sql: string): InnerCommand | undefined {
  // This spares a bulk insert the search for comments.
  if (!/^(BEGIN|START|COMMIT|END|ROLLBACK|ABORT)\b/i.test(sql)) return undefined;
  const bare = withoutComments(sql);
  return (Object.keys(COMMANDS) as InnerCommand[]).find((command) => COMMANDS[command].test(bare));
}

function replaced(command: InnerCommand): InnerStep {
  return { kind: "replaced", command, statement: STATEMENTS[command] };
}
