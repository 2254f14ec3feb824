/**
 * An HTTP service that moves money between accounts. Run several replicas: all of them serve requests, and their leader
 * also makes the scheduled transfers. It doesn't authenticate payers, so keep it behind your own gateway.
 *
 *     npm install express@5 pino pg ioredis etcd3 memjs
 *     export QUORUM_LOCK_BACKENDS=redis://a,etcd://b,memcached://c DATABASE_URL=postgres://…
 *     psql "$DATABASE_URL" -f payment-service.sql -c "INSERT INTO accounts VALUES (1, 5000), (2, 0)"
 *     DASHBOARD_PASSWORD=… node payment-service.mjs
 *     curl -X PUT 127.0.0.1:3000/transfers/$(uuidgen) --json '{ "payer": 1, "payee": 2, "cents": 4200 }'
 *
 * docs/start.md sets up the servers, and payment-service.yaml is a Deployment for Kubernetes.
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
import { guardPostgresTransaction } from "quorum-lock/guard/postgres";
import { createMetricsExporter } from "quorum-lock/prometheus";

const { DATABASE_URL, DASHBOARD_PASSWORD, HOST = "127.0.0.1", PORT = 3000 } = process.env;
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;
const STATUS = { paid: 201, "already-paid": 200, "id-reused": 422, "no-account": 422, "no-funds": 422 };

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

const app = express();
app.put("/transfers/:id", express.json(), putTransfer);
app.get("/readyz", getReadiness);
app.get("/metrics", (request, response) => response.type(metrics.contentType).end(metrics.text()));
app.use("/locks", askForLogin, createDashboard(locker, { authorize: isOperator }));
app.use(sendError);
const server = app.listen(PORT, HOST);
await once(server, "listening");

const stopping = new AbortController();
process.once("SIGTERM", shutDown).once("SIGINT", shutDown);

// The other replicas stand by in this call, and one of them takes over when the leader stops or dies.
await locker.runAsLeader("scheduler", { signal: stopping.signal }, payScheduledTransfers);

/** The client chooses the id. After a 409, a 5xx or no response, it repeats the request with the same id. */
async function putTransfer(request, response) {
  const { payer, payee, cents } = request.body ?? {};
  const transfer = { id: request.params.id, payer, payee, cents };
  if (!isValid(transfer)) return response.status(400).json({ outcome: "invalid" });

  // Wait one second for a busy account, and three at most if the lock servers are slow or silent.
  const outcome = await pay(transfer, { waitMs: 1_000, signal: AbortSignal.timeout(3_000) });
  return response.status(STATUS[outcome]).json({ outcome });
}

/** Account ids must be numbers, because "7" and "07" would be two lock keys for one row. */
function isValid({ id, payer, payee, cents }) {
  const isPositiveInteger = (value) => Number.isSafeInteger(value) && value > 0;
  return UUID.test(id) && [payer, payee, cents].every(isPositiveInteger) && payer !== payee;
}

/** Locks both accounts. If this process freezes and loses the locks, the guard rejects its transaction. */
function pay(transfer, options) {
  return locker.withLock([`account:${transfer.payer}`, `account:${transfer.payee}`], options, (lease) =>
    guardPostgresTransaction(pool, lease, (tx) => moveMoneyOnce(tx, transfer)),
  );
}

async function moveMoneyOnce(tx, { id, payer, payee, cents }) {
  const firstRow = async (sql, values) => (await tx.query(sql, values)).rows[0];

  const earlier = await firstRow(
    "SELECT (payer, payee, cents) = ($2, $3, $4) AS matches FROM transfers WHERE id = $1",
    [id, payer, payee, cents],
  );
  if (earlier) return earlier.matches ? "already-paid" : "id-reused";

  const from = await firstRow("SELECT balance FROM accounts WHERE id = $1", [payer]);
  const to = await firstRow("SELECT FROM accounts WHERE id = $1", [payee]);
  if (!from || !to) return "no-account";
  if (BigInt(from.balance) < BigInt(cents)) return "no-funds";

  await tx.query("INSERT INTO transfers VALUES ($1, $2, $3, $4)", [id, payer, payee, cents]);
  await tx.query("UPDATE accounts SET balance = balance - $2 WHERE id = $1", [payer, cents]);
  await tx.query("UPDATE accounts SET balance = balance + $2 WHERE id = $1", [payee, cents]);
  return "paid";
}

/** Runs until the signal aborts, because returning would end the leadership. */
async function payScheduledTransfers({ signal }) {
  logger.info("leading");
  while (!signal.aborted) {
    const { rows } = await pool.query(
      "SELECT * FROM scheduled_transfers WHERE outcome IS NULL AND due_at <= now() ORDER BY due_at LIMIT 100",
    );
    // One at a time, or requests would wait for the pool behind the whole batch.
    for (const transfer of rows) await payScheduledTransfer(transfer, signal);
    await sleep(1_000, undefined, { signal });
  }
}

/** No client is waiting, so this uses the default wait. After a failure, the transfer is still due in the next round. */
async function payScheduledTransfer(transfer, signal) {
  try {
    const outcome = await pay(transfer, { signal });
    await pool.query("UPDATE scheduled_transfers SET outcome = $2 WHERE id = $1", [transfer.id, outcome]);
  } catch (error) {
    if (!signal.aborted) logger.warn(error, `transfer ${transfer.id} will be retried`);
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

/** Some errors come after the commit. Inviting a retry is only safe because transfers are idempotent. */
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
