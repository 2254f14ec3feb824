-- The table of postgres.ts, and the queries that read it. docs/locking/cron-jobs.md explains them.

-- #region table
CREATE TABLE job_runs (
  job text NOT NULL,
  period timestamptz NOT NULL,
  status text NOT NULL DEFAULT 'pending', -- then started, succeeded or failed
  attempts integer NOT NULL DEFAULT 0,
  host text,
  started_at timestamptz,
  ended_at timestamptz,
  error text,
  PRIMARY KEY (job, period)
);
-- #endregion

-- Did last night's run succeed?
-- #region latest
SELECT * FROM job_runs WHERE job = 'report' ORDER BY period DESC LIMIT 7;
-- #endregion

-- Alert if this returns a row. Fill in your job's first period, the time that it may take, and its interval.
-- #region alert
SELECT due AS period, coalesce(status, 'missing') AS status, attempts, host, error
FROM generate_series(timestamptz '2027-01-01 02:00Z', now() - interval '1 hour', interval '24 hours') AS due
LEFT JOIN job_runs ON job = 'report' AND period = due
WHERE status IS DISTINCT FROM 'succeeded'
ORDER BY due;
-- #endregion
