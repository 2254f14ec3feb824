import { eq } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { integer, pgTable } from "drizzle-orm/pg-core";
import type { Pool } from "pg";
import type { Lease } from "quorum-lock";
import type { PostgresGuard } from "quorum-lock/guard/postgres";

const accounts = pgTable("accounts", { id: integer().primaryKey(), balance: integer().notNull() });

// #region write
export async function setBalance(db: PostgresGuard<Pool>, lease: Lease, id: number, balance: number) {
  await db.transaction(lease, async (tx) => {
    await drizzle({ client: tx }).update(accounts).set({ balance }).where(eq(accounts.id, id));
  });
}
// #endregion
