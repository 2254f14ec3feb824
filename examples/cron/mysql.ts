/** Runs each period of a scheduled job on one host, and records its outcome in the table of mysql.sql. */
import { hostname } from "node:os";
import type { Pool } from "mysql2/promise";
import type { Lease, Locker } from "quorum-lock";
import type { MysqlGuard } from "quorum-lock/guard/mysql";

export interface Clients {
  readonly locker: Locker;
  readonly pool: Pool;
  /** The guard of `pool`. */
  readonly db: MysqlGuard;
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

// With mysql2's defaults, this reports one affected row for a new row and for an old one, so don't rely on that.
const ADD = "INSERT INTO job_runs (job, period) VALUES (?, ?) ON DUPLICATE KEY UPDATE job = job";
const FAIL_INTERRUPTED = `
  UPDATE job_runs
  SET status = 'failed', ended_at = UTC_TIMESTAMP(3), error = 'interrupted: its host died or lost the lock'
  WHERE job = ? AND status = 'started'`;
// The fewest attempts come first, so that a period that keeps failing doesn't hold up later ones.
const NEXT = `
  SELECT DATE_FORMAT(period, '%Y-%m-%dT%H:%i:%sZ') AS iso FROM job_runs
  WHERE job = ? AND status <> 'succeeded' AND attempts < ? AND period <= UTC_TIMESTAMP()
    AND (attempts = 0 OR ended_at <= UTC_TIMESTAMP(3) - INTERVAL ? * 1000 MICROSECOND)
  ORDER BY attempts, period LIMIT 1`;
const START = `
  UPDATE job_runs
  SET status = 'started', attempts = attempts + 1, host = ?, started_at = UTC_TIMESTAMP(3), ended_at = NULL
  WHERE job = ? AND period = ?`;
const END =
  "UPDATE job_runs SET status = ?, error = ?, ended_at = UTC_TIMESTAMP(3) WHERE job = ? AND period = ?";

/**
 * Adds `latestPeriod` if it is new, and makes one attempt at a period that is due, unless the job is already
 * running. It rejects with the job's error. Call it on every host, several times in each period.
 */
export async function catchUp({ locker, pool, db }: Clients, job: Job, latestPeriod: Date): Promise<void> {
  // This needs no lock, so a period isn't lost while an earlier one runs, or while the lock servers are down.
  await pool.query(ADD, [job.name, inUtc(latestPeriod)]);

  await locker.tryWithLock(`job:${job.name}`, async (lease) => {
    // We hold the lock, so whoever started such a row has lost it. The guard rejects their writes from now on.
    await db.query(lease, FAIL_INTERRUPTED, [job.name]);

    const [rows] = await db.query<{ iso: string }[]>(lease, NEXT, [
      job.name,
      job.maxAttempts,
      job.retryDelayMs,
    ]);
    if (rows[0] !== undefined) await attempt(db, lease, job, new Date(rows[0].iso));
  });
}

async function attempt(db: MysqlGuard, lease: Lease, job: Job, period: Date): Promise<void> {
  // With only the token, the guard also records the outcome of a run that a shutdown has cut off.
  const end = (status: string, error: string | null): Promise<unknown> =>
    db.query({ key: lease.key, token: lease.token }, END, [status, error, job.name, inUtc(period)]);

  // The attempt is counted before it runs, so that a killed run counts too.
  await db.query(lease, START, [HOST, job.name, inUtc(period)]);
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

/** mysql2 would send a `Date` in local time, so hosts in two time zones would each run the period. */
function inUtc(period: Date): string {
  return period.toISOString().slice(0, 19).replace("T", " ");
}
