// In drizzle.config.ts. List all of your own schemas in schemaFilter.
export const drizzle = { schemaFilter: ["public"], tablesFilter: ["!quorum_lock*"] };

// In MikroORM's configuration.
export const mikroOrm = {
  schemaGenerator: { ignoreSchema: ["quorum_lock"], skipTables: ["quorum_lock", "quorum_lock_marks"] },
};

// In prisma.config.ts. On MySQL and SQLite, leave out "public.".
export const prisma = {
  experimental: { externalTables: true },
  tables: { external: ["public.quorum_lock", "public.quorum_lock_marks"] },
};
