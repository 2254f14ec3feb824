GRANT USAGE ON SCHEMA quorum_lock TO app;
GRANT SELECT, INSERT, UPDATE, DELETE ON quorum_lock.quorum_lock TO app;
