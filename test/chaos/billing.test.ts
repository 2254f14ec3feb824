/**
 * `examples/billing.mjs` on three processes and real PostgreSQL, with one fault after another and no
 * operator.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import pg from "pg";
import { expect, onTestFinished, test } from "vitest";
import { openLocker } from "../../src/config/index.js";
import { createJobs } from "../../src/jobs/index.js";
import { describeWithServer } from "../tools/servers/needs.js";
import { startServer } from "../tools/servers/start-server.js";
import { waitUntil } from "../tools/servers/wait-until.js";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const CUSTOMERS = 200;
const TTL_MS = 4_000;
const RETRY_DELAY_MS = 2_000;
const DECLINED = "c013";
/** The provider fails for this customer until all others have been charged. */
const UNLUCKY = "c002";

type Fault = (holder: Host) => Promise<unknown>;

interface Host {
  readonly child: ChildProcess;
  /** Each host has its own path at the provider, which shows who holds the lock. */
  readonly name: string;
}

/**
 * The example, with a run that is due in a few seconds and a shorter delay. Inside the project, it finds the
 * package.
 */
function writeProgram(due: Date): string {
  const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} ${due.getUTCDate()} * *`;
  const source = readFileSync(join(ROOT, "examples/billing.mjs"), "utf8");
  const changes = [
    ['cron: "0 3 1 * *"', `cron: "${cron}"`],
    ["retryDelayMs: 600_000", `retryDelayMs: ${RETRY_DELAY_MS}`],
  ] as const;
  for (const [original] of changes) expect(source).toContain(original);

  mkdirSync(join(ROOT, ".cache"), { recursive: true });
  const folder = mkdtempSync(join(ROOT, ".cache/billing-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const program = join(folder, "billing.mjs");
  writeFileSync(
    program,
    changes.reduce((changed, [original, put]) => changed.replace(original, put), source),
  );
  return program;
}

/**
 * A payment provider that honors idempotency keys. `onCharge` runs after a new charge, and before its
 * response.
 */
async function startProvider(onCharge: (count: number, host: string) => Promise<unknown> | undefined) {
  const charges = new Map<unknown, { readonly id: string; readonly customer: string }>();
  const provider = { charges, isDown: false, url: "" };

  const server = createServer(async (request, response) => {
    const body = await text(request).catch(() => undefined);
    if (body === undefined) return;
    const { customer } = JSON.parse(body) as { readonly customer: string };
    const isUnlucky = customer === UNLUCKY && charges.size < CUSTOMERS - 2;
    if (provider.isDown || isUnlucky) return void response.writeHead(503).end();
    if (customer === DECLINED) return void response.writeHead(402).end();

    const key = request.headers["idempotency-key"] ?? Symbol("no key");
    if (!charges.has(key)) {
      charges.set(key, { id: `ch_${charges.size}`, customer });
      await onCharge(charges.size, request.url?.split("/")[1] ?? "");
    }
    response.end(JSON.stringify(charges.get(key)));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  provider.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return provider;
}

/** With the tables from the page. */
async function startDatabase() {
  const server = await startServer("postgres");
  onTestFinished(() => server.stop());
  const query = async (sql: string): Promise<readonly object[]> => {
    const client = new pg.Client(server.url).on("error", () => undefined);
    await client.connect();
    return (await client.query(sql).finally(() => client.end())).rows;
  };
  const page = readFileSync(join(ROOT, "docs/jobs/a-job-that-must-happen.md"), "utf8");
  await query(/```sql\n([^`]+)```/.exec(page)?.[1] ?? "the page has no tables");
  await query(
    `INSERT INTO customers SELECT 'c' || to_char(i, 'FM000'), i FROM generate_series(1, ${CUSTOMERS}) i`,
  );

  return { server, query };
}

await describeWithServer("postgres", "the billing example", () => {
  test("charges and invoices every customer exactly once", { timeout: 600_000, retry: 0 }, async () => {
    const { server, query } = await startDatabase();
    const hosts = new Map<string, Host>();
    const pending: Promise<unknown>[] = [];
    let output = "";
    let started = 0;
    const program = writeProgram(new Date(Date.now() + 15_000));
    const startHost = (): void => {
      const name = `web-${++started}`;
      const env = {
        QUORUM_LOCK_BACKENDS: server.url,
        QUORUM_LOCK_TTL: `${TTL_MS}ms`,
        QUORUM_LOCK_LABEL: name,
        DATABASE_URL: server.url,
        PAYMENTS_URL: `${provider.url}/${name}`,
      };
      const child = spawn(process.execPath, [program], { env, stdio: ["ignore", "ignore", "pipe"] });
      child.stderr.on("data", (chunk) => (output += chunk));
      hosts.set(name, { child, name });
      onTestFinished(() => void child.kill("SIGKILL"));
    };
    const replace = async ({ child, name }: Host, signal: NodeJS.Signals): Promise<void> => {
      hosts.delete(name);
      child.kill(signal);
      await once(child, "exit");
      startHost();
    };
    const freeze = async (frozen: readonly Host[], ms: number): Promise<void> => {
      for (const { child } of frozen) child.kill("SIGSTOP");
      await sleep(ms);
      for (const { child } of frozen) child.kill("SIGCONT");
    };
    const takeProviderDown = async (ms: number): Promise<void> => {
      provider.isDown = true;
      await sleep(ms);
      provider.isDown = false;
    };

    // By the number of charges. Each fault strikes between a charge and its invoice.
    const faults: Readonly<Record<number, Fault>> = {
      // Nobody can take over, so the holder resumes without an error, finds its signal aborted, and returns.
      20: (holder) => {
        const others = [...hosts.values()].filter((host) => host !== holder);
        pending.push(freeze(others, 3 * TTL_MS));
        return freeze([holder], 1.5 * TTL_MS);
      },
      50: (holder) => replace(holder, "SIGKILL"),
      // Another host takes over, and this one resumes beside it.
      80: async (holder) => void pending.push(freeze([holder], 5 * TTL_MS)),
      110: async () => {
        await server.kill();
        pending.push(sleep(2 * TTL_MS).then(() => server.restart("kept")));
      },
      // Longer than `retries: 3` lasts, with a deployment in the middle.
      140: async () => {
        const deploy = (): Promise<unknown> =>
          Promise.all([...hosts.values()].map((host) => replace(host, "SIGTERM")));
        pending.push(takeProviderDown(30_000), sleep(15_000).then(deploy));
      },
      170: () => Promise.all([...hosts.values()].map((host) => replace(host, "SIGKILL"))),
    };
    const provider = await startProvider(async (count, name) => {
      if (faults[count] === undefined) return;
      await Promise.all(pending);
      await faults[count](hosts.get(name) as Host);
    });
    for (let i = 0; i < 3; i++) startHost();

    const observer = await openLocker({ env: { QUORUM_LOCK_BACKENDS: server.url } });
    onTestFinished(async () => void (await observer.close()));
    observer.on("warning", () => undefined);
    const waiting = { what: "the run's success", timeoutMs: 480_000, intervalMs: 500, detail: () => output };
    await waitUntil(
      waiting,
      async () => (await createJobs(observer).get("billing"))?.succeededAt !== undefined,
    );
    await Promise.all(pending);

    const charges = [...provider.charges.values()].map(({ id, customer }) => ({ customer, charge: id }));
    const byCustomer = (a: { customer: string }, b: { customer: string }): number =>
      a.customer.localeCompare(b.customer);
    expect(new Set(charges.map(({ customer }) => customer)).size).toBe(CUSTOMERS - 1);
    expect(await query("SELECT customer, charge FROM invoices ORDER BY customer")).toEqual(
      [...charges, { customer: DECLINED, charge: null }].toSorted(byCustomer),
    );
    expect(await createJobs(observer).get("billing")).toMatchObject({
      problems: [],
      lastRun: { interrupted: { label: expect.stringMatching(/^web-/) } },
    });
    expect([...hosts.values()].map(({ child }) => child.exitCode)).toEqual([null, null, null]);
    expect(output).toMatch(/takes over its run .* from web-/);
    expect(output).toMatch(/\d+ failed: customer c\d+: the payment provider answered 503/);
  });

  test(
    "a rolling deployment of all three hosts cuts off no charge, and raises no alert",
    { timeout: 300_000, retry: 0 },
    async () => {
      const { server, query } = await startDatabase();
      const program = writeProgram(new Date(Date.now() + 15_000));
      const hosts = new Map<string, ChildProcess>();
      let output = "";
      const startHost = (name: string): void => {
        const env = {
          QUORUM_LOCK_BACKENDS: server.url,
          QUORUM_LOCK_LABEL: name,
          DATABASE_URL: server.url,
          PAYMENTS_URL: `${provider.url}/${name}`,
        };
        const child = spawn(process.execPath, [program], { env, stdio: ["ignore", "ignore", "pipe"] });
        child.stderr.on("data", (chunk) => (output += chunk));
        hosts.set(name, child);
        onTestFinished(() => void child.kill("SIGKILL"));
      };

      // Charges are slow until the deployment is over, so that the run outlasts every drain.
      let isDeployed = false;
      let charging: string | undefined;
      const cutOff: string[] = [];
      const provider = await startProvider(async (_, name) => {
        charging = name;
        if (!isDeployed) await sleep(700);
        if (hosts.get(name)?.exitCode !== null) cutOff.push(name);
      });
      // The failure of this customer would raise an alert of its own.
      await query(`DELETE FROM customers WHERE id = '${UNLUCKY}'`);
      const old = ["old-1", "old-2", "old-3"];
      for (const name of old) startHost(name);

      const observer = await openLocker({ env: { QUORUM_LOCK_BACKENDS: server.url } });
      onTestFinished(async () => void (await observer.close()));
      const alerts = new Set<unknown>();
      const watchUntil = (what: string, isMet: (hasSucceeded: boolean) => boolean): Promise<unknown> =>
        waitUntil({ what, timeoutMs: 90_000, intervalMs: 100, detail: () => output }, async () => {
          const job = await createJobs(observer).get("billing");
          // `jobs` and `check` go by the problems, and the alerts for Prometheus by the last failure.
          for (const problem of job?.problems ?? []) alerts.add(problem);
          if (job?.lastFailure !== undefined) alerts.add(job.lastFailure.outcome);
          return isMet(job?.succeededAt !== undefined);
        });

      // The worst order: each host is stopped while it has the run. The new hosts come last, or one of them
      // would keep it.
      for (const _ of old) {
        await watchUntil("a charge by a live host", () => hosts.get(charging ?? "")?.exitCode === null);
        const holder = hosts.get(charging ?? "") as ChildProcess;
        holder.kill("SIGTERM");
        await watchUntil("the end of a drain", () => holder.exitCode !== null);
      }
      isDeployed = true;
      for (const name of ["new-1", "new-2", "new-3"]) startHost(name);
      await watchUntil("the run's success", (hasSucceeded) => hasSucceeded);

      expect({ cutOff, alerts: [...alerts] }).toEqual({ cutOff: [], alerts: [] });
      expect(output).not.toMatch(/JOB_|job "billing"/);
      expect(await createJobs(observer).get("billing")).toMatchObject({
        lastRun: { attempt: 4, interrupted: undefined },
      });
      expect(provider.charges.size).toBe(CUSTOMERS - 2);
      expect(await query("SELECT customer FROM invoices")).toHaveLength(CUSTOMERS - 1);
    },
  );

  test("doesn't repeat a charge whose idempotency key may have expired, and bills everyone else", async () => {
    const { server, query } = await startDatabase();
    await query(
      `INSERT INTO charge_attempts VALUES ('c007', to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM'), 7, now() - interval '1 day')`,
    );
    const provider = await startProvider(() => undefined);
    const env = { QUORUM_LOCK_BACKENDS: server.url, DATABASE_URL: server.url, PAYMENTS_URL: provider.url };
    const child = spawn(process.execPath, [join(ROOT, "examples/billing.mjs"), new Date().toISOString()], {
      env,
      stdio: "ignore",
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    expect(await once(child, "exit")).toEqual([1, null]);

    const operator = await openLocker({ env });
    onTestFinished(async () => void (await operator.close()));

    expect((await createJobs(operator).get("billing"))?.lastRun?.reason).toMatch(
      /^2 of 200 failed: customer c007: its idempotency key may have expired.*; customer c002: /,
    );
    expect(await query("SELECT customer FROM invoices")).toHaveLength(CUSTOMERS - 2);
    expect([...provider.charges.values()].map(({ customer }) => customer)).not.toContain("c007");
  }, 120_000);
});
