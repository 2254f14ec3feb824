-- Deletes up to 10,000 marks of locks that were acquired over a week ago, and skips those in use. A token is
-- roughly the time of its acquisition, in microseconds. Repeat this until it deletes nothing.
-- It needs MySQL 8 or MariaDB 10.6, and a connection of its own. At the default isolation level, it would
-- lock every mark that it reads.
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
DELETE marks FROM (
  SELECT k FROM quorum_lock_marks
  WHERE token < UNIX_TIMESTAMP(NOW() - INTERVAL 7 DAY) * 1000000
  LIMIT 10000 FOR UPDATE SKIP LOCKED
) AS expired STRAIGHT_JOIN quorum_lock_marks AS marks FORCE INDEX (PRIMARY) ON marks.k = expired.k;
