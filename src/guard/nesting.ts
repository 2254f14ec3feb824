/**
 * Finds the guarded transactions whose callbacks enclose a call.
 *
 * Suppose a transfer makes its debit, and then calls a helper that makes the credit in a guarded transaction of its own. The inner
 * transaction waits for the outer one's mark, until the server ends the outer one as idle. Only the credit would commit, and each retry
 * of the transfer would make it again.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { formatValue, NoTransactionError, RolledBackError } from "../errors/errors.js";
import type { CheckedLease, CheckedLeases } from "./lease.js";

/** A guarded transaction, as the calls inside its callback see it. @internal */
export interface OuterTransaction {
  readonly pool: object;
  readonly leases: CheckedLeases;
  readonly isCallbackDone: boolean;
  /** True once it can no longer commit. */
  readonly hasFailed: boolean;
  fail(error: Error): void;
  /** From now on, a rollback doesn't undo all of the callback's work. */
  noteInnerCommit(): void;
}

interface Registry {
  readonly context: AsyncLocalStorage<readonly OuterTransaction[]>;
  runningCallbacks: number;
}

/** A helper may require this package while its caller imports it, so all copies share one registry. */
const REGISTRY = Symbol.for("quorum-lock.transactions");

/** Calls a transaction's callback, so that the calls inside it can find the transaction. @internal */
export async function callInside<T>(transaction: OuterTransaction, callback: () => T): Promise<Awaited<T>> {
  const shared = registry();
  shared.runningCallbacks++;
  try {
    return await shared.context.run([...runningAround(), transaction], callback);
  } finally {
    // Before Node 24, an enabled AsyncLocalStorage slows down every promise in the process.
    if (--shared.runningCallbacks === 0) shared.context.disable();
  }
}

/** Throws `NO_TRANSACTION` inside a transaction on the same pool and key. @internal */
export function refuseNesting(call: string, leases: CheckedLeases, pool: object): void {
  for (const outer of runningAround()) {
    const shared = leases.find(({ key }) => outer.leases.some((each) => each.key === key));
    if (outer.pool !== pool || shared === undefined) continue;

    const error = new NoTransactionError(
      call,
      `a call inside another guarded transaction for ${formatValue(shared.key)}; pass tx down to the inner function instead`,
    );
    // If its callback swallowed this error, the debit would commit without the credit.
    outer.fail(error);
    throw error;
  }
}

/** The enclosing transactions whose work this call is part of. Another holder of the same key does its own work. @internal */
export function outerTransactions(leases: CheckedLeases): readonly OuterTransaction[] {
  const isRival = ({ key, token }: CheckedLease): boolean =>
    leases.some((each) => each.key === key && each.token !== token);
  return runningAround().filter((outer) => !outer.leases.some(isRival));
}

/**
 * Nesting on a second pool or in an ORM can't be refused, because it may lead to another database. If it leads to the same one, the
 * inner guard only passes once the outer transaction has failed. Returns the error for that case.
 *
 * @internal
 */
export function outerFailure(key: string, outers: readonly OuterTransaction[]): Error | undefined {
  if (!outers.some((outer) => outer.hasFailed)) return undefined;
  const why = "it is nested in a guarded transaction that has failed";
  return new RolledBackError(key, { why, todo: "Pass tx down instead of nesting transactions" });
}

/** A timer or a socket keeps the context of the callback that created it, so only a callback that is still running counts. */
function runningAround(): readonly OuterTransaction[] {
  return (registry().context.getStore() ?? []).filter((outer) => !outer.isCallbackDone);
}

function registry(): Registry {
  const globals = globalThis as { [REGISTRY]?: Registry };
  return (globals[REGISTRY] ??= { context: new AsyncLocalStorage(), runningCallbacks: 0 });
}
