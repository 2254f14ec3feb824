CREATE SCHEMA quorum_lock;
CREATE TABLE quorum_lock.quorum_lock (
  key bytea PRIMARY KEY,
  owner text,
  fence bigint,
  counter bigint NOT NULL,
  expires_at timestamptz NOT NULL,
  retain_until timestamptz NOT NULL,
  wait_queue text[]
) WITH (fillfactor = 50);
