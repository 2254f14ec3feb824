import { Kysely, PostgresDialect, type PostgresPoolClient } from "kysely";
import type { Lease } from "quorum-lock";
import type { PostgresGuard, PostgresTransaction } from "quorum-lock/guard/postgres";

interface Database {
  accounts: { id: number; balance: number };
}

// #region write
function kyselyOn(tx: PostgresTransaction) {
  const client = { query: tx.query, release() {} } as unknown as PostgresPoolClient;
  const pool = { connect: async () => client, end: async () => {} };
  return new Kysely<Database>({ dialect: new PostgresDialect({ pool }) });
}

export async function setBalance(db: PostgresGuard, lease: Lease, id: number, balance: number) {
  await db.transaction(lease, (tx) =>
    kyselyOn(tx).updateTable("accounts").set({ balance }).where("id", "=", id).execute(),
  );
}
// #endregion
