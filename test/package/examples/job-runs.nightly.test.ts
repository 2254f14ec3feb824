/** The cron guide's row for each period, on three hosts, with each fault that a run can meet. */
import { fork } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startRedis } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { install, type Installed } from "../installed.js";
import { addExamples } from "./add-examples.js";
import { dialectOf, startJobDatabase, type JobServer } from "./job-database.js";

interface Tick {
  readonly behavior?: "succeeds" | "throws" | "hangs";
  readonly maxAttempts?: number;
  readonly retryDelayMs?: number;
}

const DAY_MS = 86_400_000;
const JOBS_ERROR = "the order's currency is '€?'";
const INTERRUPTED: unknown = expect.stringContaining("interrupted");

/** Five nights at 02:00 UTC, as in the alert. The last is the latest that the alert expects to be done. */
const lastNightMs = Math.floor((Date.now() - 3 * 3_600_000) / DAY_MS) * DAY_MS + 2 * 3_600_000;
const night = (n: number): string => new Date(lastNightMs - (5 - n) * DAY_MS).toISOString();

let project: Installed;
beforeAll(async () => {
  project = await install(["pg", "mysql2", "ioredis"]);
  await addExamples(project, ["cron/postgres", "cron/mysql"]);
  await project.write("host.mjs", readFileSync(new URL("job-host.mjs", import.meta.url), "utf8"));
});
afterAll(() => project?.remove());

const until = (what: string, isDone: () => boolean | Promise<boolean>): Promise<void> =>
  waitUntil({ what, timeoutMs: 60_000, intervalMs: 50 }, async () => isDone());

async function startFleet(server: JobServer) {
  const [database, redis] = await Promise.all([startJobDatabase(server), startRedis()]);
  onTestFinished(() => redis.stop());
  await initServers([redis]);
  const started: string[] = [];

  async function startHost(TZ: string) {
    const env = { ...process.env, TZ, QUORUM_LOCK_BACKENDS: redis.url, QUORUM_LOCK_TTL: "3s" };
    const child = fork(join(project.dir, "host.mjs"), [dialectOf(server), database.url], { env });
    onTestFinished(() => void child.kill("SIGKILL"));
    child.on("message", (message: { started: string } | { id: string; outcome: string }) =>
      "started" in message ? started.push(message.started) : child.emit(message.id, message.outcome),
    );
    await once(child, "ready", { signal: AbortSignal.timeout(60_000) });

    async function tick(n: number, how: Tick = {}): Promise<unknown> {
      const id = randomUUID();
      child.send({ id, period: night(n), behavior: "succeeds", maxAttempts: 3, retryDelayMs: 0, ...how });
      return (await once(child, id))[0];
    }

    /** Resolves once the job has started, with the outcome that is still to come. */
    async function hang(n: number, how: Tick = {}): Promise<{ outcome: Promise<unknown> }> {
      const count = started.length;
      const outcome = tick(n, { ...how, behavior: "hangs" });
      await until("the start", () => started.length > count);
      return { outcome };
    }
    return { child, tick, hang, name: `${hostname()}:${child.pid}` };
  }

  const hosts = await Promise.all([startHost("UTC"), startHost("Asia/Tokyo"), startHost("America/Denver")]);
  /** Oldest first. */
  const runs = async () => (await database.rows(database.statement("latest"))).toReversed();
  return { database, hosts, started, runs };
}

for (const server of ["postgres", "mariadb", "mariadb-11.8", "mysql-8.4"] as const) {
  const literal = (n: number): string => `'${server === "postgres" ? night(n) : night(n).slice(0, 19)}'`;

  await describeWithAllServers(["redis-7", server], "a row for each period", () => {
    test("lets one of three hosts run a period, whether they call together or in turn", async () => {
      const { hosts, started, runs } = await startFleet(server);
      expect(await Promise.all(hosts.map(({ tick }) => tick(1)))).toEqual(["done", "done", "done"]);
      for (const n of [1, 2]) for (const { tick } of hosts) await tick(n);

      expect(started).toEqual([night(1), night(2)]);
      expect(await runs()).toMatchObject([
        { period: new Date(night(1)), status: "succeeded", attempts: 1, error: null },
        { period: new Date(night(2)), status: "succeeded", attempts: 1, host: hosts[0].name },
      ]);
    });

    test("leaves out a period that the old scheduler has run", async () => {
      const { database, hosts, started } = await startFleet(server);
      await database.rows(
        `INSERT INTO job_runs (job, period, status) VALUES ('report', ${literal(1)}, 'succeeded')`,
      );
      for (const n of [1, 2]) await hosts[0].tick(n);
      expect(started).toEqual([night(2)]);
    });

    test("runs later periods before it retries one that throws, and stops after three attempts", async () => {
      const { hosts, started, runs } = await startFleet(server);
      const [a, b, c] = hosts;
      expect(await a.tick(1, { behavior: "throws" })).toBe(JOBS_ERROR);
      await b.tick(1, { retryDelayMs: 300_000 });
      expect(started).toEqual([night(1)]);

      await b.tick(2);
      for (const { tick } of [b, c, a, b]) await tick(2, { behavior: "throws" });
      await a.tick(3);
      expect(started).toEqual([1, 2, 1, 1, 3].map(night));
      expect(await runs()).toMatchObject([
        { status: "failed", attempts: 3, host: c.name, error: `Error: ${JOBS_ERROR}` },
        { status: "succeeded" },
        { status: "succeeded" },
      ]);
    });

    test("counts a killed run, and keeps the periods that came due while it ran", async () => {
      const { hosts, started, runs } = await startFleet(server);
      const [a, b, c] = hosts;
      await a.hang(1);
      await b.tick(2);
      expect(await runs()).toMatchObject([{ status: "started", host: a.name }, { status: "pending" }]);

      a.child.kill("SIGKILL");
      await until("all three runs", () => c.tick(3).then(() => started.length === 4));
      expect(started).toEqual([1, 2, 3, 1].map(night));
      expect((await runs())[0]).toMatchObject({
        status: "succeeded",
        attempts: 2,
        host: c.name,
        error: null,
      });
    });

    test("doesn't repeat a killed job that has one attempt", async () => {
      const { hosts, started, runs } = await startFleet(server);
      const [a, b, c] = hosts;
      await a.hang(1, { maxAttempts: 1 });
      a.child.kill("SIGKILL");

      await until("the next period", () => b.tick(2, { maxAttempts: 1 }).then(() => started.length > 1));
      await c.tick(2, { maxAttempts: 1 });
      expect(started).toEqual([night(1), night(2)]);
      expect((await runs())[0]).toMatchObject({
        status: "failed",
        attempts: 1,
        host: a.name,
        error: INTERRUPTED,
      });
    });

    test("doesn't let a frozen run overwrite the outcome of its retry", async () => {
      const { hosts, started, runs } = await startFleet(server);
      const [a, b] = hosts;
      const frozen = await a.hang(1);
      a.child.kill("SIGSTOP");
      await until("the retry", () => b.tick(1).then(() => started.length === 2));

      a.child.kill("SIGCONT");
      expect(await frozen.outcome).toBe("LEASE_LOST");
      expect(await runs()).toMatchObject([{ status: "succeeded", attempts: 2, host: b.name, error: null }]);
    });

    test("records a run that a deployment cuts off as failed, and retries it", async () => {
      const { hosts, runs } = await startFleet(server);
      const [a, b] = hosts;
      await a.hang(1);
      a.child.kill("SIGTERM");
      await once(a.child, "exit");
      const error: unknown = expect.stringContaining("closed");
      expect(await runs()).toMatchObject([{ status: "failed", attempts: 1, host: a.name, error }]);

      await b.tick(1);
      expect(await runs()).toMatchObject([{ status: "succeeded", attempts: 2, host: b.name }]);
    });

    test.each([15, 60, 10_080])(
      "alerts on each missing period of a job that runs every %i minutes",
      async (minutes) => {
        const database = await startJobDatabase(server);
        // The fifth period came due a few minutes ago.
        const firstMs = Math.floor(Date.now() / 60_000 - 65 - 4 * minutes) * 60_000;
        const query = database
          .statement("alert")
          .replace("2027-01-01 02:00", new Date(firstMs).toISOString().slice(0, 16).replace("T", " "))
          .replace("24 * 60", `${minutes}`)
          .replace("24 hours", `${minutes} minutes`);
        const periods = (await database.rows(query)).map(
          ({ period }) => (Number(period) - firstMs) / 60_000 / minutes,
        );
        expect(periods).toEqual([0, 1, 2, 3, 4]);
      },
    );

    test("doesn't run a period before its time", async () => {
      const { database, hosts, started } = await startFleet(server);
      await database.rows("INSERT INTO job_runs (job, period) VALUES ('report', '2999-01-01 02:00')");
      for (let i = 0; i < 2; i++) await hosts[0].tick(1);
      expect(started).toEqual([night(1)]);
    });

    test("alerts on periods that have failed, hang or have no row, until they are run again", async () => {
      const { database, hosts, started } = await startFleet(server);
      const [a, b] = hosts;
      const query = database.statement("alert").replace("2027-01-01", night(1).slice(0, 10));
      // A sixth night may come due during the test.
      const alerts = async () =>
        (await database.rows(query)).filter(({ period }) => Number(period) <= lastNightMs);
      const oneAttempt = { maxAttempts: 1 };
      await a.tick(1, oneAttempt);
      await a.tick(2, { ...oneAttempt, behavior: "throws" });
      await a.tick(4, oneAttempt);
      await a.hang(5, oneAttempt);
      expect(await alerts()).toMatchObject([
        { period: new Date(night(2)), status: "failed" },
        { period: new Date(night(3)), status: "missing" },
        { period: new Date(night(5)), status: "started", host: a.name },
      ]);

      a.child.kill("SIGTERM");
      await once(a.child, "exit");
      await database.rows(`INSERT INTO job_runs (job, period) VALUES ('report', ${literal(3)})`);
      await database.rows("UPDATE job_runs SET attempts = 0 WHERE status = 'failed'");
      for (let i = 0; i < 3; i++) await b.tick(5, oneAttempt);
      expect([started.slice(4), await alerts()]).toEqual([[2, 3, 5].map(night), []]);
    });
  });
}
