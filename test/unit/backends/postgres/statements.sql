-- createTable
DO $make$ BEGIN
  PERFORM pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended('quorum-lock', 0));
  IF EXISTS (SELECT FROM pg_catalog.pg_tables WHERE tablename OPERATOR(pg_catalog.=) 'locks'
    AND schemaname OPERATOR(pg_catalog.=) ANY ('{quorum_lock,public}')) THEN RETURN; END IF;
  BEGIN
    IF pg_catalog.to_regnamespace('"quorum_lock"') IS NULL THEN CREATE SCHEMA "quorum_lock"; END IF;
    CREATE TABLE "quorum_lock"."locks" (key pg_catalog.bytea PRIMARY KEY, owner pg_catalog.text, fence bigint,
    counter bigint NOT NULL, expires_at timestamp with time zone NOT NULL, retain_until timestamp with time zone NOT NULL,
    wait_queue pg_catalog.text[]) WITH (fillfactor = 50);
  EXCEPTION WHEN insufficient_privilege THEN CREATE TABLE "public"."locks" (key pg_catalog.bytea PRIMARY KEY, owner pg_catalog.text, fence bigint,
    counter bigint NOT NULL, expires_at timestamp with time zone NOT NULL, retain_until timestamp with time zone NOT NULL,
    wait_queue pg_catalog.text[]) WITH (fillfactor = 50); END;
END $make$;

-- clock
SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint::text;

-- findTable
SELECT nspname::text FROM (SELECT c.*, nspname FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
  WHERE relname::text = $1 AND nspname::text = ANY($2::text[]) AND relkind IN ('r', 'p')
  ORDER BY array_position($2::text[], nspname::text) LIMIT 1) AS found;

-- healthCheck
SELECT current_setting('server_version'), (extract(epoch FROM clock_timestamp()) * 1000)::text,
  pg_is_in_recovery()::int::text, current_setting('transaction_read_only'),
  CASE WHEN current_setting('neon.timeline_id', true) <> '' THEN 'neon' ELSE current_setting('fsync') END,
  CASE WHEN to_regproc('aurora_version') IS NULL THEN current_setting('full_page_writes') END,
  quote_ident(current_user), nspname::text, relpersistence::text,
  (CASE WHEN found.oid IS NOT NULL THEN has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(found.oid, 'SELECT') AND has_table_privilege(found.oid, 'INSERT') AND has_table_privilege(found.oid, 'UPDATE') AND has_table_privilege(found.oid, 'DELETE')
    ELSE has_database_privilege(current_database(), 'CREATE')
      OR EXISTS (SELECT FROM pg_namespace WHERE nspname::text = ANY($2::text[]) AND has_schema_privilege(oid, 'CREATE'))
    END)::int::text,
  (row_security_active(found.oid) AND EXISTS (SELECT FROM unnest('{r,a,w,d}'::text[]) AS needed WHERE NOT EXISTS (
    SELECT FROM pg_policy WHERE polrelid = found.oid AND polpermissive AND polcmd::text IN ('*', needed)
      AND EXISTS (SELECT FROM unnest(polroles) AS role WHERE role = 0 OR pg_has_role(role, 'USAGE')))))::int::text,
  (SELECT string_agg(DISTINCT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END, ', ')
  FROM aclexplode(relacl) AS a WHERE a.privilege_type IN ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE')
    AND a.grantee <> relowner AND pg_get_userbyid(a.grantee) <> current_user
    AND (a.grantee = 0 OR has_schema_privilege(a.grantee, relnamespace, 'USAGE')
      AND a.grantee IN (SELECT d.grantee FROM pg_default_acl, aclexplode(defaclacl) AS d WHERE defaclobjtype = 'r'
        AND (defaclnamespace = relnamespace OR defaclnamespace = 0 AND (has_schema_privilege('public', relnamespace, 'USAGE')
          OR a.grantee IN (SELECT s.grantee FROM pg_default_acl, aclexplode(defaclacl) AS s WHERE defaclobjtype = 'n')))))), (SELECT count(*) FROM pg_class AS c WHERE c.relnamespace = found.relnamespace AND c.relkind = 'r' AND c.relname !~ '^quorum_lock')::text,
  json_build_object('schema', coalesce(found.nspname::text, CASE
      WHEN coalesce((SELECT has_schema_privilege(own.oid, 'CREATE') FROM pg_namespace AS own WHERE own.nspname::text = ($2::text[])[1]),
        has_database_privilege(current_database(), 'CREATE')) THEN ($2::text[])[1]
      ELSE ($2::text[])[cardinality($2::text[])] END),
    'readers', (SELECT json_object_agg(quote_ident(rolname),
      CASE WHEN found.oid IS NOT NULL THEN has_schema_privilege(role.oid, found.relnamespace, 'USAGE') AND (has_table_privilege(role.oid, found.oid, 'SELECT'))
      ELSE pg_has_role(role.oid, current_user, 'USAGE') OR NOT has_database_privilege(current_database(), 'CREATE') END ORDER BY rolname)
    FROM pg_roles AS role WHERE rolcanlogin AND rolname <> current_user
      AND has_database_privilege(role.oid, current_database(), 'CONNECT') AND NOT has_table_privilege(role.oid, 'pg_authid', 'SELECT')
      AND (role.oid IN (WITH tables AS MATERIALIZED (SELECT c.oid, c.relnamespace FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
        WHERE c.relkind IN ('r', 'p') AND c.relname !~ '^quorum_lock' AND c.relname::text <> $1 AND n.nspname !~ '^(pg_|information_schema$)'
          AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')), usable AS MATERIALIZED (SELECT r.oid AS role_id, n.oid AS namespace, n.nspowner = r.oid AND n.nspname <> 'public' AS is_own
        FROM pg_roles AS r, pg_namespace AS n WHERE r.rolcanlogin AND has_schema_privilege(r.oid, n.oid, 'USAGE'))
      SELECT role_id FROM usable JOIN tables ON tables.relnamespace = namespace GROUP BY role_id, namespace, is_own
      HAVING bool_and(has_table_privilege(role_id, tables.oid, 'SELECT')) AND (NOT is_own OR count(*) = (SELECT count(*) FROM tables))) OR EXISTS (SELECT FROM pg_default_acl, aclexplode(defaclacl) AS d
      WHERE defaclobjtype = 'r' AND d.privilege_type = 'SELECT' AND d.grantee <> defaclrole
        AND CASE d.grantee WHEN 0 THEN true ELSE pg_has_role(role.oid, d.grantee, 'USAGE') END))),
    'writers', ARRAY(SELECT quote_ident(rolname) FROM pg_roles AS role WHERE rolcanlogin AND rolname <> current_user
      AND has_database_privilege(role.oid, current_database(), 'CONNECT')
      AND NOT CASE WHEN found.oid IS NOT NULL THEN has_schema_privilege(role.oid, found.relnamespace, 'USAGE') AND (has_table_privilege(role.oid, found.oid, 'INSERT') OR role.oid IN (SELECT grantee FROM aclexplode(found.relacl)))
      ELSE pg_has_role(role.oid, current_user, 'USAGE') OR NOT has_database_privilege(current_database(), 'CREATE') END
      AND (role.oid IN (WITH tables AS MATERIALIZED (SELECT c.oid, c.relnamespace FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
        WHERE c.relkind IN ('r', 'p') AND c.relname !~ '^quorum_lock' AND c.relname::text <> $1 AND n.nspname !~ '^(pg_|information_schema$)'
          AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')), usable AS MATERIALIZED (SELECT r.oid AS role_id, n.oid AS namespace, n.nspowner = r.oid AND n.nspname <> 'public' AS is_own
        FROM pg_roles AS r, pg_namespace AS n WHERE r.rolcanlogin AND has_schema_privilege(r.oid, n.oid, 'USAGE'))
      SELECT role_id FROM usable JOIN tables ON tables.relnamespace = namespace GROUP BY role_id, namespace, is_own
      HAVING bool_or(has_table_privilege(role_id, tables.oid, 'INSERT')) AND (NOT is_own OR count(*) = (SELECT count(*) FROM tables))) OR EXISTS (SELECT FROM pg_default_acl, aclexplode(defaclacl) AS d
      WHERE defaclobjtype = 'r' AND d.privilege_type = 'INSERT' AND d.grantee <> defaclrole
        AND CASE d.grantee WHEN 0 THEN true ELSE pg_has_role(role.oid, d.grantee, 'USAGE') END))
    ORDER BY rolname),
    'publications', ARRAY(SELECT quote_ident(pubname) FROM pg_publication AS p WHERE puballtables OR EXISTS (
      SELECT FROM pg_depend AS on_publication JOIN pg_depend AS on_schema USING (classid, objid)
        JOIN pg_namespace AS n ON n.oid = on_schema.refobjid AND on_schema.refclassid = 'pg_namespace'::regclass
      WHERE classid = to_regclass('pg_catalog.pg_publication_namespace') AND n.nspname::text = coalesce(found.nspname::text, CASE
      WHEN coalesce((SELECT has_schema_privilege(own.oid, 'CREATE') FROM pg_namespace AS own WHERE own.nspname::text = ($2::text[])[1]),
        has_database_privilege(current_database(), 'CREATE')) THEN ($2::text[])[1]
      ELSE ($2::text[])[cardinality($2::text[])] END)
        AND on_publication.refobjid = p.oid AND on_publication.refclassid = 'pg_publication'::regclass)
    ORDER BY pubname),
    'hasStoppedSubscriber', EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND NOT active))::text
  FROM (SELECT) AS one LEFT JOIN (SELECT c.*, nspname FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
  WHERE relname::text = $1 AND nspname::text = ANY($2::text[]) AND relkind IN ('r', 'p')
  ORDER BY array_position($2::text[], nspname::text) LIMIT 1) AS found ON true;

-- acquire
WITH seen AS MATERIALIZED (
  SELECT asked.*, l.owner, l.fence, l.expires_at, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint AS now,
    l.expires_at > clock_timestamp() AND NOT (l.fence IS NULL AND l.owner = address) AS is_taken,
    l.wait_queue IS NOT NULL AND (l.fence IS NULL AND l.owner = address) IS NOT TRUE AS has_waiters
  FROM (SELECT * FROM unnest($2::bytea[], $3::text[], $4::float8[], $5::bigint[], $6::text[]) AS one (asked_key, asker, ttl_ms, proposal, address) ORDER BY asked_key) AS asked
    LEFT JOIN "quorum_lock"."locks" AS l ON l.key = asked_key
  WHERE EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = '' AND owner = $1)
), granted AS (
  INSERT INTO "quorum_lock"."locks" AS l (key, owner, fence, counter, expires_at, retain_until)
  SELECT asked_key, asker, clamped, clamped, clock_timestamp() + ttl_ms::float8 * interval '1 millisecond' + interval '1 microsecond', greatest(clock_timestamp() + ttl_ms::float8 * interval '1 millisecond' + interval '1 microsecond' + $8::float8 * interval '1 millisecond', 'epoch'::timestamptz + clamped::float8 * interval '1 microsecond' + $8::float8 * interval '1 millisecond')
  FROM (SELECT *, least(greatest(proposal, now - $7::bigint), now + $7::bigint) AS clamped FROM seen) AS seen,
    (SELECT set_config('lock_timeout', '50', true)) AS bounded
  WHERE is_taken IS NOT TRUE AND NOT has_waiters ORDER BY asked_key
  ON CONFLICT (key) DO UPDATE SET owner = EXCLUDED.owner, fence = greatest(l.counter + 1, EXCLUDED.fence),
    counter = greatest(l.counter + 1, EXCLUDED.fence), expires_at = EXCLUDED.expires_at,
    retain_until = greatest(EXCLUDED.retain_until, 'epoch'::timestamptz + l.counter::float8 * interval '1 microsecond' + $8::float8 * interval '1 millisecond')
  WHERE (l.expires_at <= clock_timestamp() AND l.wait_queue IS NULL
    OR l.fence IS NULL AND (l.key, l.owner) IN (SELECT asked_key, address FROM seen)) AND l.counter < 9007199254740990
  RETURNING key, owner, fence, expires_at)
SELECT encode(key, 'hex'), owner, fence::text, (extract(epoch FROM expires_at - clock_timestamp()) * 1000)::text, how
FROM (SELECT *, 'written' AS how FROM granted
  UNION ALL SELECT asked_key, owner, fence, expires_at, 'seen' FROM seen WHERE is_taken) AS locks
UNION ALL SELECT NULL, NULL, NULL, NULL, NULL WHERE CASE WHEN NOT EXISTS (SELECT FROM granted) THEN set_config('synchronous_commit', 'off', true) END = '';

-- extend
UPDATE "quorum_lock"."locks" AS l SET expires_at = greatest(l.expires_at, clock_timestamp() + ttl_ms::float8 * interval '1 millisecond' + interval '1 microsecond'),
  counter = greatest(l.counter, token), retain_until = greatest(greatest(l.expires_at, clock_timestamp() + ttl_ms::float8 * interval '1 millisecond' + interval '1 microsecond') + $7::float8 * interval '1 millisecond', 'epoch'::timestamptz + greatest(l.counter, token)::float8 * interval '1 microsecond' + $7::float8 * interval '1 millisecond')
FROM (SELECT * FROM unnest($2::bytea[], $3::text[], $4::float8[], $5::bigint[], $6::bigint[]) AS one (asked_key, asker, ttl_ms, token, granted) ORDER BY asked_key) AS asked, (SELECT set_config('lock_timeout', '50', true)) AS bounded
WHERE l.key = asked_key AND l.owner = asker AND l.fence = coalesce(granted, l.fence) AND l.fence IS NOT NULL AND l.expires_at > clock_timestamp() AND EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = '' AND owner = $1)
RETURNING encode(l.key, 'hex');

-- release
UPDATE "quorum_lock"."locks" AS l SET retain_until = greatest(clock_timestamp() + $3::float8 * interval '1 millisecond' + interval '1 microsecond', 'epoch'::timestamptz + l.counter::float8 * interval '1 microsecond' + $3::float8 * interval '1 millisecond'), fence = NULL, wait_queue = nullif(l.wait_queue[2:], '{}'),
  owner = CASE WHEN substr(l.wait_queue[1], 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') THEN substr(l.wait_queue[1], 39) END,
  expires_at = CASE WHEN substr(l.wait_queue[1], 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') THEN clock_timestamp() + greatest(100, substring(substr(l.wait_queue[1], 39) FROM '[|][0-9]{9}0([0-9]{4})')::int)::float8 * interval '1 millisecond' + interval '1 microsecond' ELSE 'epoch' END
FROM (SELECT * FROM unnest($1::bytea[], $2::text[]) AS one (asked_key, asker) ORDER BY asked_key) AS asked, (SELECT set_config('lock_timeout', '50', true)) AS bounded, (SELECT CASE WHEN $4::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed
WHERE l.key = asked_key AND l.owner = asker AND l.fence IS NOT NULL AND l.expires_at > clock_timestamp()
RETURNING encode(l.key, 'hex'), CASE WHEN l.owner ~ '^ql_[0-9a-f]{16}[|]'
    THEN pg_notify(substr(l.owner, 1, 19), substr(l.owner, 21) || ' ' || 0) END, CASE WHEN substr(l.wait_queue[1], 39) ~ '^ql_[0-9a-f]{16}[|]'
    THEN pg_notify(substr(substr(l.wait_queue[1], 39), 1, 19), substr(substr(l.wait_queue[1], 39), 21) || ' ' || CASE WHEN l.owner IS NULL THEN 0 ELSE greatest(100, substring(l.owner FROM '[|][0-9]{9}0([0-9]{4})')::int) END) END;

-- join
WITH joined AS (UPDATE "quorum_lock"."locks" AS l SET wait_queue = (
  SELECT (array_agg(e ORDER BY substr(e, 1, 20) COLLATE "C", substr(e, 59) COLLATE "C"))[:64] FROM (SELECT e FROM unnest(l.wait_queue) AS e WHERE substr(e, 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') AND substr(e, 39) <> address
    UNION ALL SELECT concat_ws(' ', lpad(since, 20, '0'), lpad((extract(epoch FROM clock_timestamp()) * 1000 + waits_ms)::bigint::text, 16, '0'), address)) AS tickets)
FROM (SELECT * FROM unnest($2::bytea[], $3::text[], $4::text[], $5::float8[]) AS one (asked_key, address, since, waits_ms) ORDER BY asked_key) AS asked, (SELECT set_config('lock_timeout', '50', true)) AS bounded, (SELECT CASE WHEN 0::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed
WHERE l.key = asked_key AND expires_at > clock_timestamp() AND owner <> address AND EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = '' AND owner = $1) AND (substr(l.wait_queue[64], 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') AND substr(l.wait_queue[64], 1, 20) COLLATE "C" < lpad(since, 20, '0')) IS NOT TRUE RETURNING encode(l.key, 'hex'), l.owner, l.fence::text, (extract(epoch FROM l.expires_at - clock_timestamp()) * 1000)::text)
SELECT * FROM joined
UNION ALL SELECT encode(l.key, 'hex'), l.owner, l.fence::text, (extract(epoch FROM l.expires_at - clock_timestamp()) * 1000)::text FROM (SELECT * FROM unnest($2::bytea[], $3::text[], $4::text[], $5::float8[]) AS one (asked_key, address, since, waits_ms) ORDER BY asked_key) AS asked, "quorum_lock"."locks" AS l WHERE l.key = asked_key AND expires_at > clock_timestamp() AND owner <> address AND EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = '' AND owner = $1) AND (substr(l.wait_queue[64], 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') AND substr(l.wait_queue[64], 1, 20) COLLATE "C" < lpad(since, 20, '0'));

-- leave
UPDATE "quorum_lock"."locks" AS l SET wait_queue = nullif(ARRAY(SELECT e FROM unnest(l.wait_queue) AS e WHERE substr(e, 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') AND substr(e, 39) <> address), '{}')
FROM (SELECT * FROM unnest($1::bytea[], $2::text[]) AS one (asked_key, address) ORDER BY asked_key) AS asked, (SELECT set_config('lock_timeout', '50', true)) AS bounded, (SELECT CASE WHEN 0::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed
WHERE l.key = asked_key AND l.owner IS DISTINCT FROM address RETURNING encode(l.key, 'hex');

-- acquireOne
WITH seen AS MATERIALIZED (
  SELECT asked.*, l.owner, l.fence, l.expires_at, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint AS now,
    l.expires_at > clock_timestamp() AND NOT (l.fence IS NULL AND l.owner = address) AS is_taken,
    l.wait_queue IS NOT NULL AND (l.fence IS NULL AND l.owner = address) IS NOT TRUE AS has_waiters
  FROM (SELECT $2::bytea, $3::text, $4::float8, $5::bigint, $6::text) AS asked (asked_key, asker, ttl_ms, proposal, address)
    LEFT JOIN "quorum_lock"."locks" AS l ON l.key = asked_key
  WHERE EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = '' AND owner = $1)
), granted AS (
  INSERT INTO "quorum_lock"."locks" AS l (key, owner, fence, counter, expires_at, retain_until)
  SELECT asked_key, asker, clamped, clamped, clock_timestamp() + ttl_ms::float8 * interval '1 millisecond' + interval '1 microsecond', greatest(clock_timestamp() + ttl_ms::float8 * interval '1 millisecond' + interval '1 microsecond' + $8::float8 * interval '1 millisecond', 'epoch'::timestamptz + clamped::float8 * interval '1 microsecond' + $8::float8 * interval '1 millisecond')
  FROM (SELECT *, least(greatest(proposal, now - $7::bigint), now + $7::bigint) AS clamped FROM seen) AS seen,
    (SELECT set_config('lock_timeout', '50', true)) AS bounded
  WHERE is_taken IS NOT TRUE AND NOT has_waiters ORDER BY asked_key
  ON CONFLICT (key) DO UPDATE SET owner = EXCLUDED.owner, fence = greatest(l.counter + 1, EXCLUDED.fence),
    counter = greatest(l.counter + 1, EXCLUDED.fence), expires_at = EXCLUDED.expires_at,
    retain_until = greatest(EXCLUDED.retain_until, 'epoch'::timestamptz + l.counter::float8 * interval '1 microsecond' + $8::float8 * interval '1 millisecond')
  WHERE (l.expires_at <= clock_timestamp() AND l.wait_queue IS NULL
    OR l.fence IS NULL AND (l.key, l.owner) IN (SELECT asked_key, address FROM seen)) AND l.counter < 9007199254740990
  RETURNING key, owner, fence, expires_at)
SELECT encode(key, 'hex'), owner, fence::text, (extract(epoch FROM expires_at - clock_timestamp()) * 1000)::text, how
FROM (SELECT *, 'written' AS how FROM granted
  UNION ALL SELECT asked_key, owner, fence, expires_at, 'seen' FROM seen WHERE is_taken) AS locks
UNION ALL SELECT NULL, NULL, NULL, NULL, NULL WHERE CASE WHEN NOT EXISTS (SELECT FROM granted) THEN set_config('synchronous_commit', 'off', true) END = '';

-- extendOne
UPDATE "quorum_lock"."locks" AS l SET expires_at = greatest(l.expires_at, clock_timestamp() + ttl_ms::float8 * interval '1 millisecond' + interval '1 microsecond'),
  counter = greatest(l.counter, token), retain_until = greatest(greatest(l.expires_at, clock_timestamp() + ttl_ms::float8 * interval '1 millisecond' + interval '1 microsecond') + $7::float8 * interval '1 millisecond', 'epoch'::timestamptz + greatest(l.counter, token)::float8 * interval '1 microsecond' + $7::float8 * interval '1 millisecond')
FROM (SELECT $2::bytea, $3::text, $4::float8, $5::bigint, $6::bigint) AS asked (asked_key, asker, ttl_ms, token, granted), (SELECT set_config('lock_timeout', '50', true)) AS bounded
WHERE l.key = asked_key AND l.owner = asker AND l.fence = coalesce(granted, l.fence) AND l.fence IS NOT NULL AND l.expires_at > clock_timestamp() AND EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = '' AND owner = $1)
RETURNING encode(l.key, 'hex');

-- releaseOne
UPDATE "quorum_lock"."locks" AS l SET retain_until = greatest(clock_timestamp() + $3::float8 * interval '1 millisecond' + interval '1 microsecond', 'epoch'::timestamptz + l.counter::float8 * interval '1 microsecond' + $3::float8 * interval '1 millisecond'), fence = NULL, wait_queue = nullif(l.wait_queue[2:], '{}'),
  owner = CASE WHEN substr(l.wait_queue[1], 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') THEN substr(l.wait_queue[1], 39) END,
  expires_at = CASE WHEN substr(l.wait_queue[1], 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') THEN clock_timestamp() + greatest(100, substring(substr(l.wait_queue[1], 39) FROM '[|][0-9]{9}0([0-9]{4})')::int)::float8 * interval '1 millisecond' + interval '1 microsecond' ELSE 'epoch' END
FROM (SELECT $1::bytea, $2::text) AS asked (asked_key, asker), (SELECT set_config('lock_timeout', '50', true)) AS bounded, (SELECT CASE WHEN $4::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed
WHERE l.key = asked_key AND l.owner = asker AND l.fence IS NOT NULL AND l.expires_at > clock_timestamp()
RETURNING encode(l.key, 'hex'), CASE WHEN l.owner ~ '^ql_[0-9a-f]{16}[|]'
    THEN pg_notify(substr(l.owner, 1, 19), substr(l.owner, 21) || ' ' || 0) END, CASE WHEN substr(l.wait_queue[1], 39) ~ '^ql_[0-9a-f]{16}[|]'
    THEN pg_notify(substr(substr(l.wait_queue[1], 39), 1, 19), substr(substr(l.wait_queue[1], 39), 21) || ' ' || CASE WHEN l.owner IS NULL THEN 0 ELSE greatest(100, substring(l.owner FROM '[|][0-9]{9}0([0-9]{4})')::int) END) END;

-- joinOne
WITH joined AS (UPDATE "quorum_lock"."locks" AS l SET wait_queue = (
  SELECT (array_agg(e ORDER BY substr(e, 1, 20) COLLATE "C", substr(e, 59) COLLATE "C"))[:64] FROM (SELECT e FROM unnest(l.wait_queue) AS e WHERE substr(e, 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') AND substr(e, 39) <> address
    UNION ALL SELECT concat_ws(' ', lpad(since, 20, '0'), lpad((extract(epoch FROM clock_timestamp()) * 1000 + waits_ms)::bigint::text, 16, '0'), address)) AS tickets)
FROM (SELECT $2::bytea, $3::text, $4::text, $5::float8) AS asked (asked_key, address, since, waits_ms), (SELECT set_config('lock_timeout', '50', true)) AS bounded, (SELECT CASE WHEN 0::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed
WHERE l.key = asked_key AND expires_at > clock_timestamp() AND owner <> address AND EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = '' AND owner = $1) AND (substr(l.wait_queue[64], 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') AND substr(l.wait_queue[64], 1, 20) COLLATE "C" < lpad(since, 20, '0')) IS NOT TRUE RETURNING encode(l.key, 'hex'), l.owner, l.fence::text, (extract(epoch FROM l.expires_at - clock_timestamp()) * 1000)::text)
SELECT * FROM joined
UNION ALL SELECT encode(l.key, 'hex'), l.owner, l.fence::text, (extract(epoch FROM l.expires_at - clock_timestamp()) * 1000)::text FROM (SELECT $2::bytea, $3::text, $4::text, $5::float8) AS asked (asked_key, address, since, waits_ms), "quorum_lock"."locks" AS l WHERE l.key = asked_key AND expires_at > clock_timestamp() AND owner <> address AND EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = '' AND owner = $1) AND (substr(l.wait_queue[64], 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') AND substr(l.wait_queue[64], 1, 20) COLLATE "C" < lpad(since, 20, '0'));

-- leaveOne
UPDATE "quorum_lock"."locks" AS l SET wait_queue = nullif(ARRAY(SELECT e FROM unnest(l.wait_queue) AS e WHERE substr(e, 22, 16) COLLATE "C" > lpad((extract(epoch FROM clock_timestamp()) * 1000)::bigint::text, 16, '0') AND substr(e, 39) <> address), '{}')
FROM (SELECT $1::bytea, $2::text) AS asked (asked_key, address), (SELECT set_config('lock_timeout', '50', true)) AS bounded, (SELECT CASE WHEN 0::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed
WHERE l.key = asked_key AND l.owner IS DISTINCT FROM address RETURNING encode(l.key, 'hex');

-- read
SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint::text, encode(l.key, 'hex'), concat_ws(' ', l.xmin, encode(sha256(record_send(l)), 'base64')), l.owner, l.fence::text,
  l.counter::text, (extract(epoch FROM l.expires_at) * 1000000)::bigint::text, (extract(epoch FROM nullif(l.retain_until, 'infinity')) * 1000000)::bigint::text, to_json(l.wait_queue)::text
FROM (SELECT) AS one LEFT JOIN "quorum_lock"."locks" AS l ON l.key = ANY(''::bytea || $1::bytea[]);

-- put
WITH written AS (INSERT INTO "quorum_lock"."locks" AS l (key, owner, fence, counter, expires_at, retain_until, wait_queue)
SELECT $1::bytea, $2::text, $3::bigint, $4::bigint, 'epoch'::timestamptz + $5::float8 * interval '1 microsecond', 'epoch'::timestamptz + $6::float8 * interval '1 microsecond', $9::text[]
FROM (SELECT set_config('lock_timeout', '50', true)) AS bounded, (SELECT CASE WHEN $10::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed
WHERE ($7::text IS NULL OR EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = $1))
  AND ($8::text IS NULL OR EXISTS (SELECT FROM "quorum_lock"."locks" AS l WHERE key = '' AND concat_ws(' ', l.xmin, encode(sha256(record_send(l)), 'base64')) = $8))
ON CONFLICT (key) DO UPDATE SET owner = EXCLUDED.owner, fence = EXCLUDED.fence, counter = EXCLUDED.counter,
  expires_at = EXCLUDED.expires_at, retain_until = EXCLUDED.retain_until, wait_queue = EXCLUDED.wait_queue
WHERE concat_ws(' ', l.xmin, encode(sha256(record_send(l)), 'base64')) = $7 RETURNING 'written')
SELECT * FROM written UNION ALL SELECT NULL WHERE CASE WHEN NOT EXISTS (SELECT FROM written) THEN set_config('synchronous_commit', 'off', true) END = '';

-- putAndNotify
WITH written AS (INSERT INTO "quorum_lock"."locks" AS l (key, owner, fence, counter, expires_at, retain_until, wait_queue)
SELECT $1::bytea, $2::text, $3::bigint, $4::bigint, 'epoch'::timestamptz + $5::float8 * interval '1 microsecond', 'epoch'::timestamptz + $6::float8 * interval '1 microsecond', $9::text[]
FROM (SELECT set_config('lock_timeout', '50', true)) AS bounded, (SELECT CASE WHEN $10::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed
WHERE ($7::text IS NULL OR EXISTS (SELECT FROM "quorum_lock"."locks" WHERE key = $1))
  AND ($8::text IS NULL OR EXISTS (SELECT FROM "quorum_lock"."locks" AS l WHERE key = '' AND concat_ws(' ', l.xmin, encode(sha256(record_send(l)), 'base64')) = $8))
ON CONFLICT (key) DO UPDATE SET owner = EXCLUDED.owner, fence = EXCLUDED.fence, counter = EXCLUDED.counter,
  expires_at = EXCLUDED.expires_at, retain_until = EXCLUDED.retain_until, wait_queue = EXCLUDED.wait_queue
WHERE concat_ws(' ', l.xmin, encode(sha256(record_send(l)), 'base64')) = $7 RETURNING (SELECT count(pg_notify(channel, message))
  FROM unnest($11::text[], $12::text[]) AS call (channel, message)))
SELECT * FROM written UNION ALL SELECT NULL WHERE CASE WHEN NOT EXISTS (SELECT FROM written) THEN set_config('synchronous_commit', 'off', true) END = '';

-- failIfLocked
SELECT FROM "quorum_lock"."locks" AS l, (SELECT CASE WHEN 0::int = 0 THEN set_config('synchronous_commit', 'off', true) END) AS unflushed WHERE l.key = ANY($1::bytea[]) FOR UPDATE OF l NOWAIT;

-- putMany
WITH asked AS MATERIALIZED (SELECT * FROM (SELECT * FROM unnest($1::bytea[], $2::text[], $3::bigint[], $4::bigint[], $5::float8[], $6::float8[], $7::text[]) AS one (asked_key, asker, granted, counted, expiry_micros, retain_micros, version) ORDER BY asked_key) AS asked),
written AS (INSERT INTO "quorum_lock"."locks" AS l (key, owner, fence, counter, expires_at, retain_until)
SELECT asked_key, asker, granted, counted, 'epoch'::timestamptz + expiry_micros::float8 * interval '1 microsecond', 'epoch'::timestamptz + retain_micros::float8 * interval '1 microsecond' FROM asked, (SELECT set_config('lock_timeout', '50', true)) AS bounded
WHERE version IS NOT DISTINCT FROM (SELECT concat_ws(' ', l.xmin, encode(sha256(record_send(l)), 'base64')) FROM "quorum_lock"."locks" AS l WHERE key = asked_key)
  AND ($8::text IS NULL OR EXISTS (SELECT FROM "quorum_lock"."locks" AS l WHERE key = '' AND concat_ws(' ', l.xmin, encode(sha256(record_send(l)), 'base64')) = $8)) ORDER BY asked_key
ON CONFLICT (key) DO UPDATE SET owner = EXCLUDED.owner, fence = EXCLUDED.fence, counter = EXCLUDED.counter,
  expires_at = EXCLUDED.expires_at, retain_until = EXCLUDED.retain_until, wait_queue = NULL
WHERE (l.key, concat_ws(' ', l.xmin, encode(sha256(record_send(l)), 'base64'))) IN (SELECT asked_key, version FROM asked)
RETURNING encode(key, 'hex'))
SELECT * FROM written UNION ALL SELECT NULL WHERE CASE WHEN NOT EXISTS (SELECT FROM written) THEN set_config('synchronous_commit', 'off', true) END = '';

-- scan
SELECT encode(key, 'hex'), (place > $4::int)::int::text
FROM (SELECT key, fence, expires_at, retain_until, row_number() OVER (ORDER BY key) AS place
  FROM "quorum_lock"."locks" WHERE key >= $2 ORDER BY key LIMIT $4::int + 1) AS l
WHERE key < $3 AND (place > $4::int
  OR CASE $1::text WHEN 'locked' THEN l.fence IS NOT NULL AND l.expires_at > clock_timestamp() WHEN 'purgeable' THEN retain_until <= clock_timestamp() AND expires_at <= clock_timestamp() END)
ORDER BY key LIMIT $5::int + 1;

-- purge
WITH old AS MATERIALIZED (
  SELECT key FROM "quorum_lock"."locks" WHERE key = ANY($1::bytea[]) AND retain_until <= clock_timestamp() AND expires_at <= clock_timestamp() FOR UPDATE SKIP LOCKED
) DELETE FROM "quorum_lock"."locks" WHERE key IN (SELECT key FROM old);
