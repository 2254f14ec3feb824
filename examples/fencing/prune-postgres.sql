-- Deletes up to 10,000 marks of locks that were acquired over a week ago, and skips those in use. A token is
-- roughly the time of its acquisition, in microseconds. Repeat this until it deletes nothing.
-- Run it outside a transaction.
DELETE FROM public.quorum_lock_marks WHERE key = ANY (ARRAY(
  SELECT key FROM public.quorum_lock_marks
  WHERE token < (extract(epoch FROM now() - interval '7 days') * 1000000)::bigint
  LIMIT 10000 FOR UPDATE SKIP LOCKED
));
