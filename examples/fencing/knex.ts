import type { Knex } from "knex";
import type { Lease } from "quorum-lock";
import { checkPostgresToken } from "quorum-lock/guard/postgres";

export async function setBalance(knex: Knex, lease: Lease, id: number, balance: number) {
  await knex.transaction(async (tx) => {
    await tx.raw("SET LOCAL idle_in_transaction_session_timeout = '10s'");
    await checkPostgresToken({ query: (sql) => tx.raw(sql) }, lease);
    await tx("accounts").where({ id }).update({ balance });
  });
}
