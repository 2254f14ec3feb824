/**
 * Waits for a locked row in short turns, and lets other statements use the connection in between. Suppose an operator
 * forgets to commit a change to a few rows. If each write to those kept the connection for its whole wait, there would
 * be no time left for renewals, and this host would lose all its other leases.
 */
import type { Pool } from "../connection/pool.js";
import { refusalOf } from "../shared/sql-faults.js";
import { MAX_LOCK_MS, type PostgresPooledConnection } from "./connection.js";

const LOCK_NOT_AVAILABLE = "55P03";

/** Like `pool.use`. `work` must write with one statement, which has a short lock timeout. */
export async function retryWhileLocked<T>(
  pool: Pool<PostgresPooledConnection>,
  work: (connection: PostgresPooledConnection) => Promise<T>,
  isUrgent?: boolean,
): Promise<T> {
  let firstSentAt = Infinity;
  for (;;) {
    try {
      return await pool.use((connection) => {
        firstSentAt = Math.min(firstSentAt, performance.now());
        return work(connection);
      }, isUrgent);
    } catch (error) {
      if (refusalOf(error) !== LOCK_NOT_AVAILABLE || performance.now() - firstSentAt >= MAX_LOCK_MS)
        throw error;
    }
  }
}
