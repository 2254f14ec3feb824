/**
 * The `tx` of `mysqlGuard`. It has the shape of a pool from `mysql2/promise`, so that an ORM can take it in
 * place of one. All of its connections share the guarded transaction.
 */
import { callbackify } from "node:util";
import type { DriverMethod } from "../sql/transaction-connection.js";

interface Statements {
  readonly query: DriverMethod;
  readonly execute: DriverMethod;
}

type Callback = (error: unknown, ...results: unknown[]) => void;

/** @internal */
export function guardedPool(statements: Statements): Statements {
  const { query } = statements;
  const callbackConnection = connectionWithCallbacks(query);
  const connection = {
    ...statements,
    // The guard refuses these, with an error that says why.
    beginTransaction: () => query("BEGIN"),
    commit: () => query("COMMIT"),
    rollback: () => query("ROLLBACK"),
    release() {},
    // Drizzle's `iterator` asks this one for a stream.
    connection: callbackConnection,
  };
  const pool = {
    ...statements,
    getConnection: async () => connection,
    async end() {},
    pool: poolWithCallbacks(callbackConnection),
  };
  return pool;
}

/** mysql2 keeps the pool that takes callbacks in the property `pool`. Kysely needs that one. */
function poolWithCallbacks(connection: object): object {
  return {
    getConnection: (callback: Callback) => callback(null, connection),
    end: (callback?: Callback) => callback?.(null),
  };
}

function connectionWithCallbacks(query: DriverMethod): object {
  const queryForRows = callbackify(async (...args: unknown[]) => ((await query(...args)) as unknown[])[0]);
  return {
    query(...args: unknown[]): unknown {
      // Without a callback this is a stream, which `query` refuses like any function.
      if (typeof args.at(-1) !== "function") return query(() => undefined);
      return Reflect.apply(queryForRows, undefined, args);
    },
    release() {},
  };
}
