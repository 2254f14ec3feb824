/**
 * Finds the roles whose backups our table breaks. pg_dump fails if it can't read every table of the database, and a
 * role's privileges in `public` don't extend to our schema. We never grant anything ourselves, because the table reveals
 * the owner of each lock and the errors of jobs.
 */
import { formatList } from "../../errors/format.js";
import type { Finding } from "../../store/backend.js";
import { warning } from "../shared/findings.js";

/** The roles that can read the application's tables, as quoted identifiers. */
export interface Readers {
  /** They can read the lock table too, so our other advice must not take that away. */
  readonly allowed: readonly string[];
  readonly denied: readonly string[];
}

/** Parses the column `APPLICATION_READERS` of the health check. */
export function parseReaders(column: string | null | undefined): Readers {
  const canReadLocks = JSON.parse(column ?? "{}") as Readonly<Record<string, boolean>>;
  const roles = Object.keys(canReadLocks);
  return {
    allowed: roles.filter((role) => canReadLocks[role]),
    denied: roles.filter((role) => !canReadLocks[role]),
  };
}

/** `name` is the table's qualified name. */
export function backupFindings(
  { denied }: Readers,
  table: { readonly name: string; readonly schema: string; readonly exists: boolean },
): readonly Finding[] {
  if (denied.length === 0) return [];

  const { name, schema, exists } = table;
  const who = `${formatList(denied)} can read the application's tables but not ${name}`;
  const text = `${who}, so pg_dump ${exists ? "fails" : "will fail after the first lock"} for ${denied.length === 1 ? "that role" : "those roles"}`;
  const roles = denied.join(", ");
  const grant = `GRANT USAGE ON SCHEMA "${schema}" TO ${roles}; GRANT SELECT ON ${name} TO ${roles}`;
  return [warning("backup", text, exists ? grant : `after the first lock, run: ${grant}`)];
}
