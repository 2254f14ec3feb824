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

-- Alert if this returns a row. Fill in your job's first period, its interval, and the time that it may take.
-- It looks back 500 periods, because the server limits a recursion to 1,000 steps.
-- #region alert
WITH RECURSIVE settings (earliest, minutes, latest) AS (
  SELECT CAST('2027-01-01 02:00' AS datetime), 24 * 60, UTC_TIMESTAMP() - INTERVAL 1 HOUR
), schedule (due, n) AS (
  SELECT earliest + INTERVAL (TIMESTAMPDIFF(MINUTE, earliest, latest) DIV minutes * minutes) MINUTE, 1 FROM settings
  UNION ALL
  SELECT due - INTERVAL minutes MINUTE, n + 1 FROM schedule, settings WHERE n < 500
)
SELECT due AS period, coalesce(status, 'missing') AS status, attempts, host, error
FROM schedule JOIN settings ON due BETWEEN earliest AND latest
LEFT JOIN job_runs ON job = 'report' AND period = due
WHERE NOT status <=> 'succeeded'
ORDER BY due;
-- #endregion
