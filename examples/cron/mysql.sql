-- The table of mysql.ts, and the queries that read it. docs/locking/cron-jobs.md explains them.
-- All times are in UTC.

-- #region table
CREATE TABLE job_runs (
  job varchar(191) COLLATE utf8mb4_bin NOT NULL,
  period datetime NOT NULL,
  status varchar(16) NOT NULL DEFAULT 'pending', -- then started, succeeded or failed
  attempts integer NOT NULL DEFAULT 0,
  host varchar(300),
  started_at datetime(3),
  ended_at datetime(3),
  error text,
  PRIMARY KEY (job, period)
) ENGINE = InnoDB CHARACTER SET utf8mb4;
-- #endregion

-- Did last night's run succeed?
-- #region latest
SELECT * FROM job_runs WHERE job = 'report' ORDER BY period DESC LIMIT 7;
-- #endregion

-- Alert if this returns a row. Fill in your job's time of day, its interval, its first period, and the time
-- that it may take. It looks back 30 days, because the server limits a recursion to 1,000 steps.
-- #region alert
WITH RECURSIVE schedule (due) AS (
  SELECT CAST(CONCAT(UTC_DATE(), ' 02:00') AS datetime)
  UNION ALL
  SELECT due - INTERVAL 24 HOUR FROM schedule WHERE due > UTC_TIMESTAMP() - INTERVAL 30 DAY
)
SELECT due AS period, coalesce(status, 'missing') AS status, attempts, host, error
FROM schedule
LEFT JOIN job_runs ON job = 'report' AND period = due
WHERE due BETWEEN '2027-01-01 02:00' AND UTC_TIMESTAMP() - INTERVAL 1 HOUR
  AND NOT status <=> 'succeeded'
ORDER BY due;
-- #endregion
