/** Asks the catalog which schema has the lock table, and whether our user can see its rows. */
import type { Statement } from "./connection.js";
import { statement } from "./statements.js";

/** The table's catalog entry and schema. $1 is its name, and $2 the schemas that may contain it. */
export const TABLE_IN_CATALOG: string = `(SELECT c.*, nspname FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
  WHERE relname::text = $1 AND nspname::text = ANY($2::text[]) AND relkind IN ('r', 'p')
  ORDER BY array_position($2::text[], nspname::text) LIMIT 1) AS found`;

/** Returns the table's schema, even to a role that may not use it. */
export const FIND_TABLE: Statement = statement("find", `SELECT nspname::text FROM ${TABLE_IN_CATALOG}`);

/** True if row-level security has no policy that lets our user select, insert, update or delete. */
const LACKS_POLICY = `EXISTS (SELECT FROM unnest('{r,a,w,d}'::text[]) AS needed WHERE NOT EXISTS (
    SELECT FROM pg_policy WHERE polrelid = found.oid AND polpermissive AND polcmd::text IN ('*', needed)
      AND EXISTS (SELECT FROM unnest(polroles) AS role WHERE role = 0 OR pg_has_role(role, 'USAGE'))))`;

export const HIDES_ROWS: string = `(row_security_active(found.oid) AND ${LACKS_POLICY})::int::text`;
export const IS_HIDDEN: Statement = statement("hidden", `SELECT ${HIDES_ROWS} FROM ${TABLE_IN_CATALOG}`);
