import type { Knex } from "knex";
import type { Locker } from "quorum-lock";
import { checkPostgresToken } from "quorum-lock/guard/postgres";

export function deposit(locker: Locker, db: Knex, id: number, amount: number): Promise<void> {
  return locker.withLock(`account:${id}`, (lease) =>
    db.transaction(async (tx) => {
      await tx.raw("SET LOCAL idle_in_transaction_session_timeout = '10s'");
      await checkPostgresToken({ query: (sql) => tx.raw(sql) }, lease);
      const account = await tx("accounts").where({ id }).first();
      const balance = Number(account.balance) + amount;
      await tx("accounts").where({ id }).update({ balance });
    }),
  );
}
