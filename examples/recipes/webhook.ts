/** Processes each id once, and gives every delivery the same result. The tables are in webhook.sql. */
import { randomUUID } from "node:crypto";
import { Pool, type PoolClient } from "pg";

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
// Without these two lines, a broken connection crashes the process.
pool.on("error", console.error);
pool.on("connect", (client) => client.on("error", console.error));

export async function once<T>(id: string, callback: (tx: PoolClient) => Promise<T>): Promise<T> {
  const tx = await pool.connect();
  try {
    // If this host disappears, its transaction times out after a minute.
    await tx.query("BEGIN; SET LOCAL idle_in_transaction_session_timeout = '1min'");
    // Waits while the same id is being processed.
    const added = await tx.query("INSERT INTO done (id) VALUES ($1) ON CONFLICT DO NOTHING", [id]);
    if (added.rowCount === 1) {
      const result = JSON.stringify(await callback(tx));
      await tx.query("UPDATE done SET result = $2 WHERE id = $1", [id, result]);
    }
    const { rows } = await tx.query("SELECT result FROM done WHERE id = $1", [id]);
    await tx.query("COMMIT");
    tx.release();
    return rows[0].result;
  } catch (error) {
    tx.release(true); // closes the connection, so PostgreSQL rolls back
    throw error;
  }
}

export function pay(event: { id: string; cents: number }): Promise<{ receipt: string }> {
  return once(event.id, async (tx) => {
    const receipt = randomUUID();
    await tx.query("INSERT INTO payments VALUES ($1, $2, $3)", [receipt, event.id, event.cents]);
    return { receipt };
  });
}
