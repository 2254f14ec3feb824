/**
 * `examples/billing.mjs` behind PgBouncer, adapted as its readers would. `test/chaos/billing.test.ts` has the
 * crashes.
 */
import { execFile, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { promisify } from "node:util";
import pg from "pg";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { describeWithAllServers } from "../../tools/servers/needs.js";
import type { RunningServer } from "../../tools/servers/running-server.js";
import { startPgbouncer, type RunningPooler } from "../../tools/servers/start-pgbouncer.js";
import { startPostgres } from "../../tools/servers/start-sql.js";
import { root } from "../package/installed.js";

const PROGRAM = readFileSync(join(root, "examples/billing.mjs"), "utf8");
const PAGE = readFileSync(join(root, "docs/jobs/a-job-that-must-happen.md"), "utf8");
const TABLES = /```sql\n([^`]+)```/.exec(PAGE)?.[1] ?? "the page has no tables";
const CUSTOMERS = 30;

/** Follows the program. Each function prints how its run ended. */
const DRIVER = `
const report = (run) => run.then(() => console.log("ok"), (error) => console.log(error.message));
const trigger = (time = "2027-01-01T03:00Z") => report(billing.trigger(new Date(time)));
const now = new Date(new Date().setMilliseconds(0));
const retry = (retries) =>
  report(createJobs(locker).runOnce("retried", { scheduledAt: now, retries, retryDelayMs: 1 }, billEveryone));
const runWith = (signal) =>
  report(locker.withLock("billing", (lease) => billEveryone({ scheduledAt: now, attempt: 1, lease, signal })));
`;

type Changes = readonly (readonly [original: string, changed: string])[];

let server: RunningServer;
let pooler: RunningPooler;
let database: pg.Pool;

await describeWithAllServers(["postgres", "pgbouncer"], "the billing example", () => {
  beforeAll(async () => {
    server = await startPostgres();
    pooler = await startPgbouncer(server.port);
    database = new pg.Pool({ connectionString: server.url });
  });
  afterAll(async () => {
    await database?.end();
    await pooler?.stop();
    await server?.stop();
  });

  test("bills the remaining customers if the invoices have an id of their own", async () => {
    const tables = TABLES.replaceAll(/\b(id|customer) text/g, "$1 integer");
    const billing = await setUp(`${tables} ALTER TABLE invoices ADD id serial`);
    await database.query("INSERT INTO invoices (customer, period, cents) VALUES (1, '2027-01', 900)");

    expect(await billing.run("await trigger()")).toEqual(["ok"]);
    expect(billing.charged).toHaveLength(CUSTOMERS - 1);
  });

  test.each([
    ["Europe/London", "0 0 1 * *", "2027-03-01T00:00Z", "2027-03-31T23:00Z"],
    ["America/New_York", "0 23 L * *", "2027-04-01T03:00Z", "2027-05-01T03:00Z"],
  ])("bills March and April in %s", async (zone, cron, march, april) => {
    const billing = await setUp();
    await billing.run(`await trigger("${march}"); await trigger("${april}")`, [
      ['timeZone: "UTC"', `timeZone: "${zone}"`],
      ["0 3 1 * *", cron],
    ]);

    const { rows } = await database.query("SELECT DISTINCT period FROM invoices ORDER BY period");
    expect(rows).toEqual([{ period: "2027-03" }, { period: "2027-04" }]);
    expect(billing.charged).toHaveLength(2 * CUSTOMERS);
  });

  test("leaves ten customers in doubt after an outage that outlasts all retries, and then bills the others", async () => {
    const billing = await setUp();
    billing.status = () => 503;
    await billing.run("await retry(schedule.retries)");
    expect(await count("charge_attempts")).toBe(10);

    await database.query("UPDATE charge_attempts SET at = at - interval '2 days'");
    billing.status = () => 200;
    expect(await billing.run("await trigger(now)")).toEqual([`10 of ${CUSTOMERS} failed`]);
    expect(billing.charged).toHaveLength(CUSTOMERS - 10);
  });

  test("puts no more customers in doubt when an operator repeats the run during an outage", async () => {
    const billing = await setUp();
    billing.status = () => (billing.charged.length < 7 ? 200 : 503);
    const outcomes = await billing.run("for (let i = 0; i < 3; i++) await trigger()");
    expect(outcomes.at(-1)).toBe("stopped early, after 4 of 23 failed");
    expect(await count("charge_attempts")).toBe(7 + 4);

    billing.status = () => 200;
    expect(await billing.run("await trigger()")).toEqual(["ok"]);
    expect(billing.charged).toHaveLength(CUSTOMERS);
  });

  test("still writes the invoice of a customer who no longer matches the filter after a failed request", async () => {
    const billing = await setUp(`${TABLES} ALTER TABLE customers ADD status text DEFAULT 'active'`);
    const filtered: Changes = [["(TRUE OR", "(c.status = 'active' OR"]];
    await database.query("UPDATE customers SET status = 'canceled' WHERE id = '1'");
    billing.status = (customer) => (customer === "6" ? 503 : 200);
    await billing.run("await trigger()", filtered);

    await database.query("UPDATE customers SET status = 'canceled' WHERE id = '6'");
    billing.status = () => 200;
    expect(await billing.run("await trigger()", filtered)).toEqual(["ok"]);
    expect(await count("invoices")).toBe(CUSTOMERS - 1);
  });

  test("gets past the customers whose errors the provider has stored under their keys", async () => {
    const billing = await setUp();
    const stored = new Set<string>();
    billing.status = (customer) => {
      if (stored.size < 4) stored.add(customer);
      return stored.has(customer) ? 500 : 200;
    };

    await billing.run("await retry(1)");
    expect(billing.charged).toHaveLength(CUSTOMERS - 4);
  });

  test("bills the others if customers with consecutive ids always fail", async () => {
    const billing = await setUp();
    billing.status = (customer) => (/^1\d?$/.test(customer) && Number(customer) < 16 ? 500 : 200);

    expect(await billing.run("await trigger()")).toEqual([`7 of ${CUSTOMERS} failed`]);
    expect(billing.charged).toHaveLength(CUSTOMERS - 7);
  });

  test("doesn't mistake the scattered failures of an interrupted attempt for an outage", async () => {
    const billing = await setUp();
    await database.query(
      `INSERT INTO charge_attempts SELECT i, '2027-01', 900, now() - (13 - i) * interval '1s' FROM generate_series(1, 12) i;
       INSERT INTO invoices (customer, period, cents) SELECT i, '2027-01', 900 FROM generate_series(2, 12, 2) i`,
    );
    billing.status = (customer) => (Number(customer) <= 12 ? 500 : 200);

    expect(await billing.run("await trigger()")).toEqual([`6 of ${CUSTOMERS - 6} failed`]);
    expect(billing.charged).toHaveLength(CUSTOMERS - 12);
  });

  test("writes the invoice of the charge in flight when its signal aborts, and then throws", async () => {
    const billing = await setUp();
    billing.status = async (_, host) => {
      host.kill("SIGUSR2");
      await once(host.stdout ?? expect.fail("no output"), "data");
      return 200;
    };

    const printed = await billing.run(`
      const drain = new AbortController();
      process.on("SIGUSR2", () => (drain.abort(new Error("shutdown")), console.log("aborted")));
      await runWith(drain.signal)`);
    expect(printed).toEqual(["aborted", "shutdown"]);
    expect([billing.charged.length, await count("invoices")]).toEqual([1, 1]);
  });

  test("doesn't start a charge once it has lost its lock", async () => {
    const billing = await setUp();
    await billing.run(`
      const lease = await locker.acquire("billing");
      pool.on("release", () => void lease.release());
      await report(bill(lease, { id: "1", cents: 900 }, "2027-01"))`);

    expect([await count("charge_attempts"), billing.charged.length]).toEqual([1, 0]);
  });
});

/** Creates the tables and the customers, and starts a payment provider that honors idempotency keys. */
async function setUp(tables = TABLES) {
  await database.query(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${tables}`);
  await database.query(`INSERT INTO customers SELECT i, 900 FROM generate_series(1, ${CUSTOMERS}) i`);

  let host: ChildProcess;
  const billing = {
    /** The idempotency keys of all charges. */
    charged: [] as unknown[],
    status: (_customer: string, _host: ChildProcess): number | Promise<number> => 200,
    run,
  };

  const provider = createServer(async (request, response) => {
    const { customer } = (await json(request)) as { readonly customer: unknown };
    const key = request.headers["idempotency-key"];
    const status = await billing.status(String(customer), host);
    if (status === 200 && !billing.charged.includes(key)) billing.charged.push(key);
    response.writeHead(status).end(JSON.stringify({ id: key }));
  });
  await once(provider.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => provider.close().closeAllConnections());

  /** Runs the program and then `steps`, and resolves to the lines that they printed. */
  async function run(steps: string, changes: Changes = []): Promise<readonly string[]> {
    let program = PROGRAM;
    for (const [original, changed] of changes) {
      expect(program).toContain(original);
      program = program.replace(original, changed);
    }
    const env = {
      QUORUM_LOCK_BACKENDS: "memory:",
      DATABASE_URL: pooler.url,
      PAYMENTS_URL: `http://127.0.0.1:${(provider.address() as AddressInfo).port}`,
    };
    const args = ["--input-type=module", "--eval", `${program}${DRIVER}${steps}; process.exit();`];
    const running = promisify(execFile)(process.execPath, args, { cwd: root, env });
    host = running.child;
    onTestFinished(() => void running.child.kill("SIGKILL"));
    return (await running).stdout.trimEnd().split("\n");
  }

  return billing;
}

async function count(table: string): Promise<number> {
  return (await database.query(`SELECT FROM ${table}`)).rows.length;
}
