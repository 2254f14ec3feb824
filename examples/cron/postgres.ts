/** Runs each period of a scheduled job on one host, and records its outcome in the table of postgres.sql. */
import { hostname } from "node:os";
import type { Pool } from "pg";
import type { Lease, Locker } from "quorum-lock";
import type { PostgresGuard } from "quorum-lock/guard/postgres";

export interface Clients {
  readonly locker: Locker;
  readonly pool: Pool;
  /** The guard of `pool`. */
  readonly db: PostgresGuard;
}

export interface Job {
  /** Names the job's rows. Its lock is `job:NAME`. */
  readonly name: string;
  /** How often a period may start. Use 1 if the job isn't safe to repeat. */
  readonly maxAttempts: number;
  /** The least time between two attempts. Without it, your hosts would use them all up within a second. */
  readonly retryDelayMs: number;
  run(lease: Lease, period: Date): Promise<unknown>;
}

const HOST = `${hostname()}:${process.pid}`;
const MAX_ERROR_LENGTH = 2_000;

const ADD = "INSERT INTO job_runs (job, period) VALUES ($1, $2) ON CONFLICT DO NOTHING";
const FAIL_INTERRUPTED = `
  UPDATE job_runs SET status = 'failed', ended_at = now(), error = 'interrupted: its host died or lost the lock'
  WHERE job = $1 AND status = 'started'`;
// The fewest attempts come first, so that a period that keeps failing doesn't hold up later ones.
const NEXT = `
  SELECT period FROM job_runs
  WHERE job = $1 AND status <> 'succeeded' AND attempts < $2 AND period <= now()
    AND (attempts = 0 OR ended_at <= now() - $3 * interval '1 millisecond')
  ORDER BY attempts, period LIMIT 1`;
const START = `
  UPDATE job_runs SET status = 'started', attempts = attempts + 1, host = $1, started_at = now(), ended_at = NULL
  WHERE job = $2 AND period = $3`;
const END = "UPDATE job_runs SET status = $1, error = $2, ended_at = now() WHERE job = $3 AND period = $4";

/**
 * Adds `latestPeriod` if it is new, and makes one attempt at a period that is due, unless the job is already
 * running. It rejects with the job's error. Call it on every host, several times in each period.
 */
export async function catchUp({ locker, pool, db }: Clients, job: Job, latestPeriod: Date): Promise<void> {
  // This needs no lock, so a period isn't lost while an earlier one runs, or while the lock servers are down.
  await pool.query(ADD, [job.name, latestPeriod]);

  await locker.tryWithLock(`job:${job.name}`, async (lease) => {
    // We hold the lock, so whoever started such a row has lost it. The guard rejects their writes from now on.
    await db.query(lease, FAIL_INTERRUPTED, [job.name]);

    const { rows } = await db.query<{ period: Date }>(lease, NEXT, [
      job.name,
      job.maxAttempts,
      job.retryDelayMs,
    ]);
    if (rows[0] !== undefined) await attempt(db, lease, job, rows[0].period);
  });
}

async function attempt(db: PostgresGuard, lease: Lease, job: Job, period: Date): Promise<void> {
  // With only the token, the guard also records the outcome of a run that a shutdown has cut off.
  const end = (status: string, error: string | null): Promise<unknown> =>
    db.query({ key: lease.key, token: lease.token }, END, [status, error, job.name, period]);

  // The attempt is counted before it runs, so that a killed run counts too.
  await db.query(lease, START, [HOST, job.name, period]);
  try {
    await job.run(lease, period);
    lease.signal.throwIfAborted(); // the job may have returned halfway
  } catch (error) {
    const why = String(lease.signal.reason ?? error).slice(0, MAX_ERROR_LENGTH);
    await end("failed", why).catch(console.error); // the next holder then records an interruption
    throw error;
  }
  await end("succeeded", null);
}
