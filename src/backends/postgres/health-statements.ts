/** The statements of the health check. They only read, and no lock depends on them. */
import { HIDES_ROWS, TABLE_IN_CATALOG } from "./catalog.js";
import type { Statement } from "./connection.js";
import { statement } from "./statements.js";

const PRIVILEGES = ["SELECT", "INSERT", "UPDATE", "DELETE"];
const isAllowed = PRIVILEGES.map((privilege) => `has_table_privilege(found.oid, '${privilege}')`).join(
  " AND ",
);

/** True if the role of the privilege `a` needed no grant of its own to use the table's schema. */
const GETS_SCHEMA_BY_DEFAULT = `(has_schema_privilege('public', relnamespace, 'USAGE')
          OR a.grantee IN (SELECT s.grantee FROM pg_default_acl, aclexplode(defaclacl) AS s WHERE defaclobjtype = 'n'))`;
/**
 * The other roles that may modify the table without anyone having chosen that: through a grant to PUBLIC, or
 * through the database's default privileges. A role that was granted our schema by name has been chosen, and
 * revoking its privileges would lock the application out.
 */
const OTHER_WRITERS = `(SELECT string_agg(DISTINCT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END, ', ')
  FROM aclexplode(relacl) AS a WHERE a.privilege_type IN ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE')
    AND a.grantee <> relowner AND pg_get_userbyid(a.grantee) <> current_user
    AND (a.grantee = 0 OR has_schema_privilege(a.grantee, relnamespace, 'USAGE')
      AND a.grantee IN (SELECT d.grantee FROM pg_default_acl, aclexplode(defaclacl) AS d WHERE defaclobjtype = 'r'
        AND (defaclnamespace = relnamespace OR defaclnamespace = 0 AND ${GETS_SCHEMA_BY_DEFAULT}))))`;

/** Our own tables and those of extensions don't count. */
const APPLICATION_TABLES = `SELECT c.oid, c.relnamespace FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
        WHERE c.relkind IN ('r', 'p') AND c.relname !~ '^quorum_lock' AND c.relname::text <> $1 AND n.nspname !~ '^(pg_|information_schema$)'
          AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')`;
/** The schemas that each role can use. `is_own` marks a schema that may be that of one tenant of several. */
const USABLE_SCHEMAS = `SELECT r.oid AS role_id, n.oid AS namespace, n.nspowner = r.oid AND n.nspname <> 'public' AS is_own
        FROM pg_roles AS r, pg_namespace AS n WHERE r.rolcanlogin AND has_schema_privilege(r.oid, n.oid, 'USAGE')`;
/**
 * True if `condition` holds for `role` and the tables of some schema, unless the role is one tenant of
 * several.
 */
const hasSchemaWhere = (condition: string): string =>
  `role.oid IN (WITH tables AS MATERIALIZED (${APPLICATION_TABLES}), usable AS MATERIALIZED (${USABLE_SCHEMAS})
      SELECT role_id FROM usable JOIN tables ON tables.relnamespace = namespace GROUP BY role_id, namespace, is_own
      HAVING ${condition} AND (NOT is_own OR count(*) = (SELECT count(*) FROM tables)))`;
/** In a new database, the first lock may come before the application's first table. */
const hasOnFutureTables = (privilege: string): string =>
  `EXISTS (SELECT FROM pg_default_acl, aclexplode(defaclacl) AS d
      WHERE defaclobjtype = 'r' AND d.privilege_type = '${privilege}' AND d.grantee <> defaclrole
        AND CASE d.grantee WHEN 0 THEN true ELSE pg_has_role(role.oid, d.grantee, 'USAGE') END)`;
const OTHER_ROLES = `pg_roles AS role WHERE rolcanlogin AND rolname <> current_user
      AND has_database_privilege(role.oid, current_database(), 'CONNECT')`;
/**
 * True if `role` can use our schema, and `condition` holds. While our table is missing, the answer is a
 * prediction. If we can't create a schema, the application's grants may cover it.
 */
const hasOnLockTable = (condition: string): string =>
  `CASE WHEN found.oid IS NOT NULL THEN has_schema_privilege(role.oid, found.relnamespace, 'USAGE') AND (${condition})
      ELSE pg_has_role(role.oid, current_user, 'USAGE') OR NOT has_database_privilege(current_database(), 'CREATE') END`;

/**
 * A JSON object that says for each role that could dump the application's tables whether it can read ours.
 * Roles that can read pg_authid are omitted: they are superusers or members of pg_read_all_data, and can read
 * every table.
 */
const APPLICATION_READERS = `(SELECT json_object_agg(quote_ident(rolname),
      ${hasOnLockTable("has_table_privilege(role.oid, found.oid, 'SELECT')")} ORDER BY rolname)
    FROM ${OTHER_ROLES} AND NOT has_table_privilege(role.oid, 'pg_authid', 'SELECT')
      AND (${hasSchemaWhere("bool_and(has_table_privilege(role_id, tables.oid, 'SELECT'))")} OR ${hasOnFutureTables("SELECT")}))`;
/**
 * The roles that can write to any of the application's tables, but not to ours. A role with a lesser grant of
 * its own is omitted. Otherwise the only way to end the warning would be to give write access to a role that
 * takes no locks.
 */
const LOCKED_OUT_WRITERS = `ARRAY(SELECT quote_ident(rolname) FROM ${OTHER_ROLES}
      AND NOT ${hasOnLockTable("has_table_privilege(role.oid, found.oid, 'INSERT') OR role.oid IN (SELECT grantee FROM aclexplode(found.relacl))")}
      AND (${hasSchemaWhere("bool_or(has_table_privilege(role_id, tables.oid, 'INSERT'))")} OR ${hasOnFutureTables("INSERT")})
    ORDER BY rolname)`;

/** The table's schema, or the one that `createUnlessExists` would choose. */
const TABLE_SCHEMA = `coalesce(found.nspname::text, CASE
      WHEN coalesce((SELECT has_schema_privilege(own.oid, 'CREATE') FROM pg_namespace AS own WHERE own.nspname::text = ($2::text[])[1]),
        has_database_privilege(current_database(), 'CREATE')) THEN ($2::text[])[1]
      ELSE ($2::text[])[cardinality($2::text[])] END)`;
/**
 * The publications of all tables, or of all in our schema. The catalog of the latter only exists from
 * PostgreSQL 15, so its rows are found through their dependencies.
 */
const PUBLICATIONS = `ARRAY(SELECT quote_ident(pubname) FROM pg_publication AS p WHERE puballtables OR EXISTS (
      SELECT FROM pg_depend AS on_publication JOIN pg_depend AS on_schema USING (classid, objid)
        JOIN pg_namespace AS n ON n.oid = on_schema.refobjid AND on_schema.refclassid = 'pg_namespace'::regclass
      WHERE classid = to_regclass('pg_catalog.pg_publication_namespace') AND n.nspname::text = ${TABLE_SCHEMA}
        AND on_publication.refobjid = p.oid AND on_publication.refclassid = 'pg_publication'::regclass)
    ORDER BY pubname)`;

/** See `Neighbors` in `side-effects.ts`. */
const NEIGHBORS = `json_build_object('schema', ${TABLE_SCHEMA},
    'readers', ${APPLICATION_READERS},
    'writers', ${LOCKED_OUT_WRITERS},
    'publications', ${PUBLICATIONS},
    'hasStoppedSubscriber', EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND NOT active))::text`;

/** `health-check.ts` names the columns. */
export const HEALTH_CHECK: Statement = statement(
  "health-check",
  `SELECT current_setting('server_version'), (extract(epoch FROM clock_timestamp()) * 1000)::text,
  pg_is_in_recovery()::int::text, current_setting('transaction_read_only'),
  CASE WHEN current_setting('neon.timeline_id', true) <> '' THEN 'neon' ELSE current_setting('fsync') END,
  CASE WHEN to_regproc('aurora_version') IS NULL THEN current_setting('full_page_writes') END,
  quote_ident(current_user), nspname::text, relpersistence::text,
  (CASE WHEN found.oid IS NOT NULL THEN has_schema_privilege(relnamespace, 'USAGE') AND ${isAllowed}
    ELSE has_database_privilege(current_database(), 'CREATE')
      OR EXISTS (SELECT FROM pg_namespace WHERE nspname::text = ANY($2::text[]) AND has_schema_privilege(oid, 'CREATE'))
    END)::int::text,
  ${HIDES_ROWS},
  ${OTHER_WRITERS}, (SELECT count(*) FROM pg_class AS c WHERE c.relnamespace = found.relnamespace AND c.relkind = 'r' AND c.relname !~ '^quorum_lock')::text,
  ${NEIGHBORS}
  FROM (SELECT) AS one LEFT JOIN ${TABLE_IN_CATALOG} ON true`,
);

/** Which standbys may confirm a commit, and the names of those that are connected. Any role can read both. */
export const STANDBYS: Statement = statement(
  "standbys",
  "SELECT current_setting('synchronous_standby_names'), to_json(ARRAY(SELECT application_name FROM pg_stat_replication))::text",
);
