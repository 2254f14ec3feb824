/**
 * Chooses the schema of the lock table. Tools such as `drizzle-kit push` and `prisma db push` drop unknown
 * tables from `public`, so the locks get a schema of their own.
 *
 * If the first role to connect may not create that schema, the table goes into `public`. Every role then uses
 * the table that exists, regardless of its privileges, because two tables would allow two holders of one
 * lock.
 */
const OWN = "quorum_lock";
const PUBLIC = "public";

export interface LockTable {
  readonly name: string;
  /** The schemas that may contain it, in order of preference. */
  readonly schemas: readonly string[];
}

/** Takes the parts of "table" or "schema.table". `public` means the same as no schema. */
export function lockTable(parts: readonly string[]): LockTable {
  const [name = "", schema = PUBLIC] = parts.toReversed();
  return { name, schemas: schema === PUBLIC || schema === OWN ? [OWN, PUBLIC] : [schema] };
}

/** The table's possible qualified names, quoted, in order of preference. */
export function qualifiedNames({ name, schemas }: LockTable): readonly [string, ...string[]] {
  return schemas.map((schema) => `"${schema}"."${name}"`) as [string, ...string[]];
}

/**
 * SQL that creates the table, unless it exists in one of its schemas. It checks the catalog, which every role
 * may read. The advisory lock prevents two clients from creating it concurrently, possibly in different
 * schemas.
 */
export function createUnlessExists(table: LockTable, columns: string): string {
  const [schema] = table.schemas;
  const [first, other] = qualifiedNames(table);
  const create = (name: string): string => `CREATE TABLE ${name} (${columns}) WITH (fillfactor = 50);`;
  const equals = "OPERATOR(pg_catalog.=)";
  return `DO $make$ BEGIN
  PERFORM pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended('quorum-lock', 0));
  IF EXISTS (SELECT FROM pg_catalog.pg_tables WHERE tablename ${equals} '${table.name}'
    AND schemaname ${equals} ANY ('{${table.schemas.join()}}')) THEN RETURN; END IF;
  BEGIN
    IF pg_catalog.to_regnamespace('"${schema}"') IS NULL THEN CREATE SCHEMA "${schema}"; END IF;
    ${create(first)}
  ${other === undefined ? "" : `EXCEPTION WHEN insufficient_privilege THEN ${create(other)}`} END;
END $make$`;
}
