CREATE TABLE done (id text PRIMARY KEY, result jsonb, at timestamptz NOT NULL DEFAULT now());
CREATE TABLE payments (receipt uuid PRIMARY KEY, event text NOT NULL, cents bigint NOT NULL);
