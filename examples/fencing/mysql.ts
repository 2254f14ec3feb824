import type { Lease } from "quorum-lock";
import type { MysqlGuard } from "quorum-lock/guard/mysql";

// const db = mysqlGuard(pool, { table: "shop.quorum_lock_marks" });
export async function setBalance(db: MysqlGuard, lease: Lease, id: number, balance: number) {
  await db.query(lease, "UPDATE accounts SET balance = ? WHERE id = ?", [balance, id]);
}
