/**
 * Keeps each customer's plan in PostgreSQL in step with a billing provider. Run several replicas: all of them
 * handle the provider's webhooks, and their leader also sweeps the table, in case a webhook was lost.
 *
 * A sync asks the provider and then writes its answer, and no transaction can cover both steps. The guard
 * keeps the data right: it rejects an older answer once a newer sync has started, even if a replica has
 * frozen. It would do that with tokens from any counter. The lock keeps two replicas from calling the
 * provider for the same customer at once, and from getting each other's writes rejected.
 *
 * So if your outside call only reads, and may be repeated, a version column is enough: increment it before
 * the call, and write only if it hasn't changed since. Add a lock if overlapping calls are costly or harmful.
 *
 *     npm install ./quorum-lock-0.5.0.tgz express@5 pino pg ioredis etcd3 memjs
 *     export QUORUM_LOCK_BACKENDS=redis://a,etcd://b,memcached://c
 *     export DATABASE_URL=postgres://… BILLING_URL=https://…
 *     psql "$DATABASE_URL" -f sync-service.sql -c "INSERT INTO customers VALUES (7, 'sub_7')"
 *     DASHBOARD_PASSWORD=… node sync-service.mjs
 *     curl 127.0.0.1:3000/webhooks --json '{ "customer": 7 }'
 *
 * Adapt `getSubscription` to your provider, and verify its webhooks' signatures. docs/start.md sets up the
 * servers, and sync-service.yaml is a Deployment for Kubernetes.
 */
import { createHash, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import pg from "pg";
import pino from "pino";
import { LockHeldError, QuorumLockError } from "quorum-lock";
import { openLocker } from "quorum-lock/config";
import { createDashboard } from "quorum-lock/dashboard";
import { postgresGuard } from "quorum-lock/guard/postgres";
import { createMetricsExporter } from "quorum-lock/prometheus";

const { DATABASE_URL, BILLING_URL, DASHBOARD_PASSWORD, HOST = "127.0.0.1", PORT = 3000 } = process.env;

const logger = pino();
const locker = await openLocker({ logger }); // reads QUORUM_LOCK_BACKENDS
const metrics = createMetricsExporter(locker, { groupKey: (key) => key.split(":")[0] });

// A signal interrupts neither a statement nor the wait for a connection, so the pool needs its own timeouts.
const pool = new pg.Pool({
  connectionString: DATABASE_URL,
  connectionTimeoutMillis: 5_000,
  query_timeout: 15_000,
});
pool.on("error", (error) => logger.warn(error)); // or an idle connection that breaks would crash the process
const db = postgresGuard(pool);
await db.createTable();

const app = express();
app.post("/webhooks", express.json(), postWebhook);
app.get("/readyz", getReadiness);
app.get("/metrics", (request, response) => response.type(metrics.contentType).end(metrics.text()));
app.use("/locks", askForLogin, createDashboard(locker, { authorize: isOperator }));
app.use(sendError);
const server = app.listen(PORT, HOST);
await once(server, "listening");

const stopping = new AbortController();
process.once("SIGTERM", shutDown).once("SIGINT", shutDown);

// The other replicas stand by in this call, and one of them takes over when the leader stops or dies.
await locker.runAsLeader("sweep", { signal: stopping.signal }, sweep);

/** Resolves to "synced", or to "ignored" for a customer who has no subscription. */
function sync(id, waitOptions) {
  return locker.withLock(`customer:${id}`, waitOptions, async (lease) => {
    // Read this under the lock, because support may have changed it since the caller last looked. Every other
    // writer of `plan` and `subscription` must take this lock, and use a guard too.
    const { rows } = await db.query(lease, "SELECT subscription FROM customers WHERE id = $1", [id]);
    if (!rows[0]?.subscription) return "ignored";

    const { plan } = await getSubscription(rows[0].subscription, lease.signal);

    // PostgreSQL rejects this if a newer holder has already read or written.
    const update = "UPDATE customers SET plan = $2, sweep_at = now() + interval '1 hour' WHERE id = $1";
    await db.query(lease, update, [id, plan]);
    return "synced";
  });
}

async function getSubscription(id, signal) {
  // The timeout keeps a provider that hangs from holding the lock.
  const timeout = AbortSignal.timeout(5_000);
  const url = `${BILLING_URL}/subscriptions/${encodeURIComponent(id)}`;
  const response = await fetch(url, { signal: AbortSignal.any([signal, timeout]) });
  const body = await response.text();
  if (!response.ok) throw new Error(`the billing provider answered ${response.status}`);

  const subscription = JSON.parse(body);
  if (typeof subscription.plan !== "string") throw new Error("the billing provider named no plan");
  return subscription;
}

/**
 * Webhooks can arrive out of order, so this uses only the customer's id, and fetches the current plan. The
 * provider retries a webhook until it gets a 200.
 */
async function postWebhook(request, response) {
  // The id must be a number, because "7" and "07" would be two lock keys for one row.
  const id = request.body?.customer;
  if (!Number.isSafeInteger(id) || id < 1) return response.status(400).json({ outcome: "invalid" });

  // Wait one second for a busy customer.
  const outcome = await sync(id, { waitMs: 1_000 });
  return response.json({ outcome });
}

/**
 * Runs until the signal aborts, because returning would end the leadership. Having one leader limits the load
 * on the provider. Its five workers take at most half of the pool, which leaves room for webhooks.
 */
async function sweep({ signal }) {
  logger.info("leading");
  await Promise.all(Array.from({ length: 5 }, () => syncDueCustomers(signal)));
}

async function syncDueCustomers(signal) {
  while (!signal.aborted) {
    // Each customer goes to the back of the line before its sync, so one that always fails can't hold up the
    // others.
    const { rows } = await pool.query(
      `UPDATE customers SET sweep_at = now() + interval '30 seconds' WHERE id = (
         SELECT id FROM customers WHERE subscription IS NOT NULL AND sweep_at <= now()
         ORDER BY sweep_at LIMIT 1 FOR UPDATE SKIP LOCKED
       ) RETURNING id`,
    );
    if (rows.length === 0) await sleep(1_000, undefined, { signal });
    else await syncOrWarn(rows[0].id, signal);
  }
}

async function syncOrWarn(id, signal) {
  try {
    await sync(id, { waitMs: 1_000, signal });
  } catch (error) {
    if (!signal.aborted) logger.warn(error, `customer ${id} will be retried`);
  }
}

async function getReadiness(request, response) {
  try {
    await locker.checkReadiness();
    response.writeHead(200).end("ready");
  } catch (error) {
    // The message names your servers, so it goes to the log and not to the caller.
    logger.warn(`not ready: ${error.message}`);
    response.writeHead(503).end("not ready");
  }
}

function askForLogin(request, response, next) {
  if (isOperator(request)) next();
  else response.set("www-authenticate", 'Basic realm="locks"').sendStatus(401);
}

/** Replace this with your own login. The user is "operator", and without a password nobody gets in. */
function isOperator(request) {
  if (!DASHBOARD_PASSWORD) return false;
  const expected = `Basic ${Buffer.from(`operator:${DASHBOARD_PASSWORD}`).toString("base64")}`;
  const digest = (text) => createHash("sha256").update(text).digest();
  return timingSafeEqual(digest(request.headers.authorization ?? ""), digest(expected));
}

/** Some errors come after the commit. Inviting a retry is only safe because a sync is idempotent. */
function sendError(error, request, response, _next) {
  if (error instanceof QuorumLockError) {
    logger.warn({ code: error.code }, error.message);
    const status = error instanceof LockHeldError ? 409 : 503;
    response.status(status).set("retry-after", "1").json({ outcome: "try-again" });
  } else if (error.status < 500) {
    response.status(error.status).json({ outcome: "invalid" }); // Express couldn't parse the request
  } else {
    logger.error(error);
    response.status(500).json({ outcome: "try-again" });
  }
}

// #region shutdown
async function shutDown() {
  stopping.abort(); // lets another replica lead

  // Finish the requests in flight. A busy keep-alive connection stays open unless a response closes it.
  server.prependListener("request", (request, response) => response.setHeader("connection", "close"));
  setTimeout(() => server.closeAllConnections(), 25_000); // stuck requests
  await new Promise((resolve) => server.close(resolve));

  // Then wait for background work, and exit even if some of it is stuck.
  const { unreleased } = await locker.close({ drainMs: 10_000 });
  for (const { key } of unreleased) logger.warn(`${key} stays locked until it expires`);
  process.exit();
}
// #endregion
