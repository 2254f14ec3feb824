import { Kysely, PostgresDialect } from "kysely";
import type { Pool } from "pg";
import type { Lease } from "quorum-lock";
import type { PostgresGuard } from "quorum-lock/guard/postgres";

interface Database {
  accounts: { id: number; balance: number };
}

export async function setBalance(db: PostgresGuard<Pool>, lease: Lease, id: number, balance: number) {
  await db.transaction(lease, async (tx) => {
    const orm = new Kysely<Database>({ dialect: new PostgresDialect({ pool: tx }) });
    await orm.updateTable("accounts").set({ balance }).where("id", "=", id).execute();
  });
}
