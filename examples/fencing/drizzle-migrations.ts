import { drizzle } from "drizzle-orm/node-postgres";
import { migrate } from "drizzle-orm/node-postgres/migrator";
import type { Pool } from "pg";
import type { Locker } from "quorum-lock";
import type { PostgresGuard } from "quorum-lock/guard/postgres";

export async function runMigrations(locker: Locker, db: PostgresGuard<Pool>, migrationsFolder: string) {
  await db.createTable();
  await locker.withLock("migrations", { waitMs: 600_000 }, (lease) =>
    db.transaction(lease, (tx) => migrate(drizzle({ client: tx }), { migrationsFolder })),
  );
}
