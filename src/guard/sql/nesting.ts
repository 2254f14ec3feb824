/**
 * A guarded transaction only covers the statements on its `tx`. Until its callback has succeeded, nothing
 * that the callback starts may use a SQL guard.
 *
 * Suppose a transfer makes its debit, and calls a helper that makes the credit in a transaction of its own.
 * That would work until the debit first fails, and then the credit would stay. Since we refuse the helper on
 * every run, such code fails its first test instead.
 *
 * A guard on `tx` itself is no exception. On MySQL, the transaction's snapshot may be older than the second
 * lock, so the helper would miss what that lock's previous holder has written, and overwrite it.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { NoTransactionError } from "../../core/errors/errors.js";

/** A guarded transaction, as the work that its callback has started sees it. @internal */
export interface OuterTransaction {
  /**
   * False while the callback runs, and for ever after it has thrown, because `Promise.all` rejects while its
   * other branches go on.
   */
  readonly hasCallbackSucceeded: boolean;
  /** Resolves when the transaction has ended, to true if it has committed. */
  readonly committed: Promise<boolean>;
  fail(error: Error): void;
}

/** Ends a guard's statements, so that `tx` refuses them even if a queue has lost the context. @internal */
export const GUARD_COMMENT = "/* quorum-lock guard */";

/** A helper may require this package while its caller imports it, so all copies share one context. */
const CONTEXT = Symbol.for("quorum-lock.transactions");

/** Calls a transaction's callback, so that all the work that it starts can find the transaction. @internal */
export function callInside<T>(transaction: OuterTransaction, callback: () => T | PromiseLike<T>): Promise<T> {
  // An ORM's query only starts when it is awaited, so that must happen inside too.
  return context().run(transaction, async () => await callback());
}

/**
 * Rejects with `NO_TRANSACTION` inside a guarded transaction. Call it before checking any argument, because
 * only this error keeps the outer transaction from committing. @internal
 */
export async function refuseNesting(call: string): Promise<void> {
  const outer = context().getStore();
  if (outer === undefined) return;
  // A credit that the callback didn't await must not go ahead while the debit's commit can still fail.
  // Waiting can't deadlock now.
  if (outer.hasCallbackSucceeded && (await outer.committed)) return;

  const error = nestingError(call);
  // If its callback swallowed this error, the debit would commit without the credit.
  outer.fail(error);
  throw error;
}

/**
 * Creating a guard is harmless anywhere. But a helper that fails to create one won't make its write either,
 * so that must keep the outer transaction from committing too. @internal
 */
export function failOuterOnError<T>(call: string, create: () => T): T {
  try {
    return create();
  } catch (error) {
    const outer = context().getStore();
    if (outer?.hasCallbackSucceeded === false) outer.fail(nestingError(call));
    throw error;
  }
}

/** @internal */
export function nestingError(call: string): Error {
  return new NoTransactionError(
    call,
    "work that was started inside a guarded transaction, because SQL guards don't nest. " +
      "Lock all keys in one call and pass tx down, or start this work outside the callback. " +
      "If it is unrelated, and comes from a shared queue or a socket, wrap it in AsyncResource.bind",
  );
}

function context(): AsyncLocalStorage<OuterTransaction> {
  const globals = globalThis as { [CONTEXT]?: AsyncLocalStorage<OuterTransaction> };
  return (globals[CONTEXT] ??= new AsyncLocalStorage());
}
