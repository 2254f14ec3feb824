import type { Sql } from "postgres";
import type { Lease } from "quorum-lock";
import { checkPostgresToken } from "quorum-lock/guard/postgres";

export async function deposit(db: Sql, lease: Lease, id: number, amount: number) {
  await db.begin(async (tx) => {
    await tx`SET LOCAL idle_in_transaction_session_timeout = '10s'`;
    await checkPostgresToken({ query: (sql) => tx.unsafe(sql) }, lease);
    const [account] = await tx`SELECT balance FROM accounts WHERE id = ${id}`;
    if (account === undefined) throw new Error("unknown account");
    await tx`UPDATE accounts SET balance = ${Number(account.balance) + amount} WHERE id = ${id}`;
  });
}
