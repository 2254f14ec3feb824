-- The tables of payment-service.mjs. Create them in a migration, before the first replica starts.
CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL);
CREATE TABLE transfers (id uuid PRIMARY KEY, payer bigint NOT NULL, payee bigint NOT NULL, cents bigint NOT NULL);

-- The leader makes each of these transfers when it is due, and records the outcome.
CREATE TABLE scheduled_transfers (
  LIKE transfers INCLUDING ALL,
  due_at timestamptz NOT NULL,
  outcome text,
  CHECK (cents > 0 AND payer <> payee)
);
CREATE INDEX ON scheduled_transfers (due_at) WHERE outcome IS NULL;

-- The guard's table.
DO $make$ BEGIN
  PERFORM pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended('quorum-lock', 0));
  CREATE TABLE IF NOT EXISTS "public"."quorum_lock_marks" (key pg_catalog.bytea PRIMARY KEY, token bigint NOT NULL) WITH (fillfactor = 50);
END $make$;
