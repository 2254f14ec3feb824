/**
 * Charges each customer exactly once a month. Start it on every host:
 *
 *     QUORUM_LOCK_BACKENDS=postgres://… DATABASE_URL=postgres://… PAYMENTS_URL=https://… node billing.mjs
 *
 * It needs the packages pg and croner, and the tables from docs/a-job-that-must-happen.md.
 */
import pg from "pg";
import { openLocker } from "quorum-lock/config";
import { guardPostgres } from "quorum-lock/guard/postgres";

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  connectionTimeoutMillis: 10_000,
  query_timeout: 30_000,
  // Without this, a host that freezes inside a transaction would block the host that takes over.
  idle_in_transaction_session_timeout: 10_000,
});
// Without these two lines, a broken connection crashes the process.
pool.on("error", console.error);
pool.on("connect", (client) => client.on("error", console.error));

const locker = await openLocker();
await locker.schedule(
  "billing",
  {
    cron: "0 3 1 * *", // on the first of each month, at 03:00 UTC
    catchUpMs: 7 * 86_400_000, // if no host is up then, start up to a week late
    retries: 72,
    retryDelayMs: 600_000, // outlast an outage of 12 hours
  },
  billEveryone,
);

for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, () => locker.close({ drainMs: 20_000 }).finally(() => process.exit()));
}

async function billEveryone({ scheduledAt, lease, signal }) {
  // Such as "2027-01". Unlike the current time, scheduledAt is the same in every attempt and on every host.
  const period = scheduledAt.toISOString().slice(0, 7);

  // The invoices record the progress, so a retry resumes where the last attempt stopped.
  const { rows: unbilled } = await pool.query(
    `SELECT id, cents FROM customers
     WHERE NOT EXISTS (SELECT FROM invoices WHERE customer = id AND period = $1) ORDER BY id`,
    [period],
  );

  const errors = [];
  for (const customer of unbilled) {
    // The lock is lost. The attempt is recorded as interrupted, and is retried.
    if (signal.aborted) return;
    try {
      await bill(lease, customer, period);
    } catch (error) {
      errors.push(new Error(`customer ${customer.id}`, { cause: error }));
    }
  }
  if (errors.length > 0) throw new AggregateError(errors, `${errors.length} of ${unbilled.length} failed`);
}

async function bill(lease, { id, cents }, period) {
  // Note the first attempt before the charge. A retry then sends the same amount, and knows how old its key is.
  const [first] = await guarded(
    lease,
    `INSERT INTO charge_attempts AS a (customer, period, cents) VALUES ($1, $2, $3)
     ON CONFLICT (customer, period) DO UPDATE SET cents = a.cents
     RETURNING cents, at < now() - interval '23 hours' AS is_too_old`,
    [id, period, cents],
  );
  if (first.is_too_old)
    throw new Error("its idempotency key may have expired, so look up the charge by hand");

  const chargeId = await charge(id, first.cents, period);
  await guarded(
    lease,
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
    signal: AbortSignal.timeout(30_000),
  });
  const body = await response.text();
  // A declined card is a result. Retrying wouldn't change it.
  if (response.status === 402) return null;
  if (!response.ok) throw new Error(`the payment provider answered ${response.status}`);
  return JSON.parse(body).id;
}

/** Throws STALE_TOKEN, and changes nothing, if a later attempt has written. */
async function guarded(lease, sql, values) {
  const tx = await pool.connect();
  try {
    await tx.query("BEGIN");
    await guardPostgres(tx, lease);
    const { rows } = await tx.query(sql, values);
    await tx.query("COMMIT");
    tx.release();
    return rows;
  } catch (error) {
    tx.release(true); // closes the connection, so PostgreSQL rolls back
    throw error;
  }
}
