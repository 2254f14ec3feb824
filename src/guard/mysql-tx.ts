/**
 * The `tx` of `mysqlGuard`. It has the shape of a pool from `mysql2/promise`, so that an ORM can take it in
 * place of one. All of its connections share the guarded transaction.
 */
import type { DriverMethod } from "./run-transaction.js";

interface Statements {
  readonly query: DriverMethod;
  readonly execute: DriverMethod;
}

type Callback = (error: unknown, ...results: unknown[]) => void;

/** @internal */
export function guardedPool(statements: Statements): Statements {
  const { query } = statements;
  const connection = {
    ...statements,
    // The guard refuses these, with an error that says why.
    beginTransaction: () => query("BEGIN"),
    commit: () => query("COMMIT"),
    rollback: () => query("ROLLBACK"),
    release() {},
  };
  const pool = {
    ...statements,
    getConnection: async () => connection,
    async end() {},
    pool: withCallbacks(query),
  };
  return pool;
}

/** mysql2 keeps the pool that takes callbacks in the property `pool`. Kysely needs that one. */
function withCallbacks(query: DriverMethod): object {
  const connection = {
    query(...args: unknown[]): void {
      const callback = args.at(-1);
      // Without a callback this is a stream, which `query` refuses like any function.
      if (typeof callback !== "function") return void query(() => undefined);
      query(...args.slice(0, -1)).then(
        (results) => (callback as Callback)(null, ...(results as unknown[])),
        callback as Callback,
      );
    },
    release() {},
  };
  return {
    getConnection: (callback: Callback) => callback(null, connection),
    end: (callback?: Callback) => callback?.(null),
  };
}
