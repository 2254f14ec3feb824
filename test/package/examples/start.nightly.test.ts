/** Runs the tutorial's programs in examples/start/. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import pg from "pg";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startServer } from "../../support/servers/start-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { QUORUM } from "../first-pages.js";
import { install, type Installed } from "../installed.js";
import { addExamples } from "./add-examples.js";

const SERVERS = [...QUORUM, "postgres"] as const;

await describeWithAllServers(SERVERS, "the tutorial", () => {
  let servers: RunningServer[] = [];
  let database: pg.Pool;
  let project: Installed;
  const urls = (): string[] => servers.slice(0, QUORUM.length).map(({ url }) => url);
  const env = () => ({ DATABASE_URL: servers[3]?.url, QUORUM_LOCK_BACKENDS: urls().join() });
  const balance = async (): Promise<string> =>
    (await database.query("SELECT balance::text FROM accounts")).rows[0].balance;

  beforeAll(async () => {
    servers = await Promise.all(SERVERS.map((name) => startServer(name)));
    database = new pg.Pool({ connectionString: env().DATABASE_URL });
    [project] = await Promise.all([
      install(["ioredis", "etcd3", "memjs", "pg", "pino"]),
      initServers(urls()),
    ]);
  });
  beforeEach(async () => {
    await database.query("DROP TABLE IF EXISTS accounts, quorum_lock_marks");
    await database.query("CREATE TABLE accounts (id, balance) AS VALUES (7, 100)");
    await addExamples(project, ["start/accounts", "start/stale", "start/worker"]);
  });
  afterAll(async () => {
    await database?.end();
    await Promise.all(servers.map((server) => server.stop()));
    await project?.remove();
  });

  /** Sends SIGTERM while the worker's first deposit waits to write the account's row. */
  async function stopBlockedWorker(more: NodeJS.ProcessEnv = {}) {
    const blocker = await database.connect();
    onTestFinished(() => blocker.release(true));
    await blocker.query("BEGIN; SELECT FROM accounts FOR UPDATE");
    const worker = spawn(process.execPath, ["worker.js"], { cwd: project.dir, env: { ...env(), ...more } });
    onTestFinished(() => void worker.kill("SIGKILL"));
    const [closed, output] = [once(worker, "close"), worker.stdout.toArray()];

    await waitUntil(
      { what: "a blocked deposit", timeoutMs: 60_000 },
      async () => (await database.query("SELECT FROM pg_locks WHERE NOT granted")).rowCount !== 0,
    );
    worker.kill("SIGTERM");
    return { blocker, closed, output };
  }

  async function expectCleanShutdown(more?: NodeJS.ProcessEnv): Promise<void> {
    const { blocker, closed, output } = await stopBlockedWorker(more);
    await blocker.query("COMMIT");

    expect(await closed).toEqual([0, null]);
    expect((await output).join("")).toContain("balance 120, token");
    expect(await balance()).toBe("120");
  }

  test("the stale write is rejected", async () => {
    expect(await project.run(process.execPath, ["stale.js"], env())).toMatch(/^STALE_TOKEN$/m);
    expect(await balance()).toBe("120");
  });

  test("the worker finishes its deposit after SIGTERM, although Redis is down", async () => {
    await servers[0]?.kill();
    await expectCleanShutdown();
  });

  test("the worker exits after its drain, although its deposit is stuck", async () => {
    await addExamples(project, ["start/worker"], (code) => code.replace("10_000", "200"));
    const { closed } = await stopBlockedWorker();
    expect(await closed).toEqual([0, null]);
    expect(await balance()).toBe("100");
  });

  test("on a laptop, the worker only needs PostgreSQL", async () => {
    await expectCleanShutdown({ QUORUM_LOCK_BACKENDS: env().DATABASE_URL });
  });
});
