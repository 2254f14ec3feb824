/**
 * Keeps rows that another transaction has locked from occupying the connection. A write waits a whole second for such a
 * row, which is MySQL's shortest timeout. If an operator forgot to commit a change to two rows, the retries on those
 * keys would leave no time for renewals, and this host would lose all its other leases.
 *
 * So after one write has waited in vain, the writes of the next few seconds check their rows first, without waiting.
 */
import { BackendError } from "../../errors/errors.js";
import { refusalOf } from "../shared/sql-faults.js";
import type { MysqlPooledConnection } from "./connection.js";
import type { Statement } from "./statement-sender.js";
import { failIfLocked } from "./statements.js";

const CHECK_FOR_MS = 10_000;
const LOCK_WAIT_TIMEOUT = "1205";

export class LockedRows {
  readonly #table: string;
  #checksUntilMs = 0;
  /** By key in hex: the errors of writes that passed the check and still waited, as an insert into a locked gap does. */
  readonly #undetected = new Map<string, BackendError>();

  constructor(table: string) {
    this.#table = table;
  }

  /** Like `connection.change`, for a statement that writes the rows of `keys`. */
  async change(
    connection: MysqlPooledConnection,
    keys: readonly Buffer[],
    statement: Statement,
  ): Promise<number> {
    const mustCheck = performance.now() < this.#checksUntilMs;
    if (mustCheck) await this.#check(connection, keys);

    try {
      return await connection.change(statement);
    } catch (error) {
      if (!(error instanceof BackendError) || !hasWaitedInVain(error)) throw error;
      if (!mustCheck) {
        this.#checksUntilMs = performance.now() + CHECK_FOR_MS;
        this.#undetected.clear();
      } else if (keys.length === 1 && refusalOf(error) === LOCK_WAIT_TIMEOUT) {
        for (const key of keys) this.#undetected.set(key.toString("hex"), error);
      }
      throw error;
    }
  }

  async #check(connection: MysqlPooledConnection, keys: readonly Buffer[]): Promise<void> {
    for (const key of keys) {
      const error = this.#undetected.get(key.toString("hex"));
      if (error !== undefined) throw error;
    }
    await connection.rows(failIfLocked(this.#table, keys));
  }
}

/** The server's timeout may fire so late that a rival overtakes the statement first. */
function hasWaitedInVain(error: BackendError): boolean {
  return refusalOf(error) === LOCK_WAIT_TIMEOUT || error.code === "BACKEND_TIMEOUT";
}
