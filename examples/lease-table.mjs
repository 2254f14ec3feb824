/**
 * A lock without quorum-lock: a lease table on PostgreSQL. docs/locking/comparison.md says when it is enough.
 *
 * `pool` is a Pool of the package "pg", with this table:
 *
 *     CREATE TABLE leases (key text PRIMARY KEY, token bigint NOT NULL, expires_at timestamptz NOT NULL);
 */

/** Runs `job` with a fencing token, and resolves to true. Resolves to false at once if the key is held. */
export async function tryWithLease(pool, key, ttlMs, job) {
  const { rows } = await pool.query(
    `INSERT INTO leases VALUES ($1, 1, now() + $2 * interval '1 ms')
     ON CONFLICT (key) DO UPDATE SET token = leases.token + 1, expires_at = excluded.expires_at
     WHERE leases.expires_at <= now() RETURNING token`,
    [key, ttlMs],
  );
  if (rows.length === 0) return false;

  const { token } = rows[0];
  const expireIn = (ms) =>
    pool.query(
      `UPDATE leases SET expires_at = now() + $3 * interval '1 ms'
       WHERE key = $1 AND token = $2 AND expires_at > now()`,
      [key, token, ms],
    );
  const renewal = setInterval(() => expireIn(ttlMs).catch(console.error), ttlMs / 3).unref();
  try {
    await job(Number(token));
    return true;
  } finally {
    clearInterval(renewal);
    await expireIn(0);
  }
}
