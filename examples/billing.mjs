/**
 * Charges each customer exactly once a month. Start it on every host:
 *
 *     QUORUM_LOCK_BACKENDS=postgres://… DATABASE_URL=postgres://… PAYMENTS_URL=https://… node billing.mjs
 *
 * It needs the package pg, and the tables from docs/jobs/a-job-that-must-happen.md.
 */
import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { postgresGuard } from "quorum-lock/guard/postgres";
import { createJobs } from "quorum-lock/jobs";

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  connectionTimeoutMillis: 10_000,
  query_timeout: 30_000,
});
pool.on("error", console.error); // or an idle connection that breaks would crash the process
const db = postgresGuard(pool);
await db.createTable();

const schedule = {
  cron: "0 3 1 * *", // on the first of each month, at 03:00; to bill more often, change periodOf too
  timeZone: "UTC", // also decides which month a run bills
  catchUpMs: 7 * 86_400_000, // if no host is up then, start up to a week late
  retries: 72,
  retryDelayMs: 600_000, // outlast an outage of 12 hours
};
const locker = await openLocker();
const billing = await createJobs(locker).schedule("billing", schedule, billEveryone);

for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, () => locker.close({ drainMs: 20_000 }).finally(() => process.exit()));
}

// With a time, as in `node billing.mjs 2027-01-01T03:00Z`, bill that month once and exit.
if (process.argv[2] !== undefined) {
  await billing.stop();
  await billing.trigger(new Date(process.argv[2])).finally(() => locker.close());
  process.exit();
}

/** @param {import("quorum-lock/jobs").ScheduledRun} run */
async function billEveryone({ scheduledAt, attempt, lease, signal }) {
  // Unlike the current time, scheduledAt is the same in every attempt and on every host.
  const period = periodOf(scheduledAt);
  const unbilled = await findUnbilled(period);

  // A failed request may still have charged its customer. So when several new customers fail in a row, assume
  // an outage, and leave the rest untouched. The limit grows slowly, from 4 to 10, in case only those
  // customers fail.
  const maxFailuresInARow = 4 + Math.floor(Math.log2(attempt));
  let failuresInARow = unbilled.filter((customer) => customer.failed_since_last_success).length;

  const errors = [];
  for (const customer of unbilled) {
    // The host is shutting down, or has lost the lock. Throw, because a return would claim that the work is
    // done.
    signal.throwIfAborted();
    if (customer.is_new && failuresInARow >= maxFailuresInARow)
      throw new AggregateError(errors, `stopped early, after ${errors.length} of ${unbilled.length} failed`);

    try {
      await bill(lease, customer, period);
      failuresInARow = 0;
    } catch (error) {
      errors.push(new Error(`customer ${customer.id}`, { cause: error }));
      if (customer.is_new) failuresInARow++;
    }
  }
  if (errors.length > 0) throw new AggregateError(errors, `${errors.length} of ${unbilled.length} failed`);
}

/**
 * Such as "2027-01", in the schedule's time zone. In UTC, midnight on 1 April in London is still in March.
 */
function periodOf(time) {
  const part = (options) => time.toLocaleString("en-US", { timeZone: schedule.timeZone, ...options });
  return `${part({ year: "numeric" })}-${part({ month: "2-digit" })}`;
}

/**
 * The invoices record the progress, so a retry resumes where the last attempt stopped. Customers who were
 * tried before come first. The others are shuffled, so that a batch of bad records doesn't look like an
 * outage.
 */
async function findUnbilled(period) {
  // Qualify every column. If invoices has an `id` column, a bare `id` in the subquery refers to that.
  const { rows } = await pool.query(
    `WITH last_success AS (
       SELECT max(a.at) AS at FROM charge_attempts a
       JOIN invoices i ON i.customer = a.customer AND i.period = a.period
       WHERE a.period = $1
     )
     SELECT c.id, c.cents, a.at IS NULL AS is_new,
       a.at > greatest(last_success.at, now() - interval '23 hours') AS failed_since_last_success
     FROM last_success, customers c
     LEFT JOIN charge_attempts a ON a.customer = c.id AND a.period = $1
     -- Replace TRUE with your filter, such as c.status = 'active'. A charge that was tried still needs its invoice.
     WHERE (TRUE OR a.at IS NOT NULL)
       AND NOT EXISTS (SELECT FROM invoices i WHERE i.customer = c.id AND i.period = $1)
     ORDER BY a.at NULLS LAST, md5(c.id::text)`,
    [period],
  );
  return rows;
}

async function bill(lease, { id, cents }, period) {
  // With the whole lease, a shutdown would roll back the invoice of a charge that has been made. With only
  // these two, the guard just checks that no later attempt has written.
  const holder = { key: lease.key, token: lease.token };

  // Note the first attempt before the charge. A retry then sends the same amount, and knows how old its key
  // is.
  const { rows } = await db.query(
    holder,
    `INSERT INTO charge_attempts AS a (customer, period, cents) VALUES ($1, $2, $3)
     ON CONFLICT (customer, period) DO UPDATE SET cents = a.cents
     RETURNING a.cents, a.at < now() - interval '23 hours' AS is_too_old`,
    [id, period, cents],
  );
  const [first] = rows;
  if (first.is_too_old)
    throw new Error("its idempotency key may have expired, so look up the charge by hand");

  lease.assertHeld(); // the guard protects the database, but can't stop a request to the provider
  const chargeId = await charge(id, first.cents, period);
  await db.query(
    holder,
    "INSERT INTO invoices (customer, period, cents, charge) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING",
    [id, period, first.cents, chargeId],
  );
}

/** Resolves to the id of the charge, or to null if the card was declined. */
async function charge(id, cents, period) {
  const response = await fetch(`${process.env.PAYMENTS_URL}/charges`, {
    method: "POST",
    // If a host dies after the charge, the retry sends the same key, and gets the same charge back.
    headers: { "idempotency-key": `billing:${period}:${id}`, "content-type": "application/json" },
    body: JSON.stringify({ customer: id, cents }),
    // Not the run's signal: a shutdown should wait for this charge and its invoice.
    signal: AbortSignal.timeout(30_000),
  });
  const body = await response.text();
  // A declined card is a result. Retrying wouldn't change it.
  if (response.status === 402) return null;
  if (!response.ok) throw new Error(`the payment provider answered ${response.status}`);
  return JSON.parse(body).id;
}
