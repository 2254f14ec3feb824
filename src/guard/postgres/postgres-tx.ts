/** The `tx` of `postgresGuard`. It has the shape of a pg pool, so that an ORM can take it in place of one. */
import { EventEmitter } from "node:events";
import type { DriverMethod } from "../sql/transaction-connection.js";

/** What `connect` resolves to. Like the pool, it emits nothing, because the guard handles the connection. */
class TransactionClient extends EventEmitter {
  readonly query: DriverMethod;

  constructor(query: DriverMethod) {
    super();
    this.query = query;
  }

  release(): void {}
}

/**
 * All of its clients share the guarded transaction. Drizzle only takes a client for a transaction of its own
 * if the name of this class contains "Pool". @internal
 */
export class GuardedPool extends EventEmitter {
  readonly query: DriverMethod;

  constructor(query: DriverMethod) {
    super();
    this.query = query;
  }

  connect(callback?: unknown): Promise<unknown> {
    // `query` throws for a callback, which would otherwise never be called.
    if (typeof callback === "function") return this.query(callback);
    return Promise.resolve(new TransactionClient(this.query));
  }

  /** Kysely's `destroy` calls this. The real pool stays open. */
  async end(): Promise<void> {}
}
