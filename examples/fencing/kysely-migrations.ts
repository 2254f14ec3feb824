import { Kysely, PostgresDialect } from "kysely";
import { Migrator, type MigrationProvider } from "kysely/migration"; // before Kysely 0.29, from "kysely"
import type { Pool } from "pg";
import type { Locker } from "quorum-lock";
import type { PostgresGuard } from "quorum-lock/guard/postgres";

export async function runMigrations(locker: Locker, db: PostgresGuard<Pool>, provider: MigrationProvider) {
  await db.createTable();
  await locker.withLock("migrations", { waitMs: 600_000 }, (lease) =>
    db.transaction(lease, async (tx) => {
      const orm = new Kysely<unknown>({ dialect: new PostgresDialect({ pool: tx }) });
      const { error } = await new Migrator({ db: orm, provider }).migrateToLatest();
      // Kysely returns its error instead of throwing it.
      if (error !== undefined) throw new Error("the migration failed", { cause: error });
    }),
  );
}
