import type { Lease } from "quorum-lock";
import { checkPostgresToken } from "quorum-lock/guard/postgres";
import type { DataSource } from "typeorm";

export async function setBalance(db: DataSource, lease: Lease, id: number, balance: number) {
  await db.transaction(async (manager) => {
    await manager.query("SET LOCAL idle_in_transaction_session_timeout = '10s'");
    await checkPostgresToken({ query: (sql) => manager.query(sql) }, lease);
    await manager.query("UPDATE accounts SET balance = $1 WHERE id = $2", [balance, id]);
  });
}
