import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import type { Lease } from "quorum-lock";
import { postgresGuard } from "quorum-lock/guard/postgres";

export const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on("error", console.error); // without a listener, a dropped connection crashes Node

const db = postgresGuard(pool);
await db.createTable(); // for the highest token of each lock key
await pool.query("CREATE TABLE IF NOT EXISTS accounts (id, balance) AS VALUES (7, 100)");

export async function deposit(lease: Lease, id: number, amount: number): Promise<number> {
  const { rows } = await db.query(lease, "SELECT balance FROM accounts WHERE id = $1", [id]);
  await sleep(100); // slow work, such as a fraud check

  const balance = Number(rows[0].balance) + amount;
  await db.query(lease, "UPDATE accounts SET balance = $1 WHERE id = $2", [balance, id]);
  return balance;
}
