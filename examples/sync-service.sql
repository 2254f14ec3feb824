-- The table of sync-service.mjs. Create it in a migration, before the first replica starts.
CREATE TABLE customers (
  id bigint PRIMARY KEY,
  -- The id at the billing provider, or null if support has set the plan by hand.
  subscription text,
  plan text,
  -- When the sweep checks this customer next.
  sweep_at timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX ON customers (sweep_at) WHERE subscription IS NOT NULL;
