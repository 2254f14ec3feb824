/** What a guarded transaction needs from a database. The guards for PostgreSQL and MySQL supply it. */
import type { InnerCommand } from "./inner-transaction.js";
import type { CheckedLeases } from "../shared/lease.js";
import type { Sql } from "./statement-list.js";
import type { IsolationLevel } from "./transaction-options.js";

/** The validated arguments of a guarded transaction. @internal */
export interface TransactionPlan {
  /** The public function's name, for messages. */
  readonly call: string;
  /** The caller's own object, which tells when the work has to stop. */
  readonly lease: object;
  readonly leases: CheckedLeases;
  /** Undefined for the session's default. */
  readonly isolationLevel?: IsolationLevel | undefined;
  /** Describes the callback's only statement, in a guard's `query` or `execute`. */
  readonly onlyStatement?: { readonly isPlain: boolean };
  readonly waitMs: number;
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

/** The caller's pool. @internal */
export interface TransactionPool<Tx> {
  /** The same object for all wrappers of one pool. */
  readonly identity: object;
  connect(): Promise<TransactionConnection<Tx>>;
}

/** A connection that is checked out of a pool. @internal */
export interface TransactionConnection<Tx> {
  /** The callback's argument. */
  tx(confine: Confine): Tx;
  /** Reads the text that the driver will send for these arguments. */
  sqlOf(args: readonly unknown[]): Sql;
  /** A result for a command that isn't sent. Without this method, there are no inner transactions. */
  innerResult?(command: InnerCommand | "SELECT"): unknown;
  /** Emits "error" if the session ends. */
  readonly events: ConnectionEvents;
  /** Begins the transaction, and guards its keys. {@link finalState} may need preparation. */
  begin(plan: TransactionPlan, needsFinalState: boolean): Promise<unknown>;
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
  /** Undoes the settings that outlive the transaction. */
  restore?(): Promise<unknown>;
  release(): void;
  destroy(): void;
}

/** @internal */
export interface ConnectionEvents {
  on(event: "error", listener: (error: unknown) => void): unknown;
  off(event: "error", listener: (error: unknown) => void): unknown;
}

/** @internal */
export type DriverMethod = (...args: unknown[]) => Promise<unknown>;
/**
 * Wraps a driver's method, such as `query`, so that it only runs inside the guarded transaction. @internal
 */
export type Confine = (method: DriverMethod) => DriverMethod;
