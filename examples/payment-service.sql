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
CREATE TABLE quorum_lock_marks (key bytea PRIMARY KEY, token bigint NOT NULL) WITH (fillfactor = 50);
