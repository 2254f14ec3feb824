/**
 * The `tx` of `mysqlGuard`. It has the shape of a pool from `mysql2/promise`, so that an ORM can take it in
 * place of one. All of its connections share the guarded transaction.
 */
import { callbackify } from "node:util";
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
  const queryForRows = callbackify(async (...args: unknown[]) => ((await query(...args)) as unknown[])[0]);
  const connection = {
    query(...args: unknown[]): unknown {
      // Without a callback this is a stream, which `query` refuses like any function.
      if (typeof args.at(-1) !== "function") return query(() => undefined);
      return Reflect.apply(queryForRows, undefined, args);
    },
    release() {},
  };
  return {
    getConnection: (callback: Callback) => callback(null, connection),
    end: (callback?: Callback) => callback?.(null),
  };
}
