/** Runs the code of README.md and docs/start.md as it stands. Only the ports are replaced. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import pg from "pg";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import { initServers } from "../../tools/init-servers.js";
import { describeWithAllServers } from "../../tools/servers/needs.js";
import type { RunningServer } from "../../tools/servers/running-server.js";
import { startServer } from "../../tools/servers/start-server.js";
import { waitUntil } from "../../tools/servers/wait-until.js";
import { blocksOf, QUORUM, startFiles } from "../package/first-pages.js";
import { install, type Installed } from "../package/installed.js";

const SERVERS = [...QUORUM, "postgres"] as const;

await describeWithAllServers(SERVERS, "the first pages", () => {
  let servers: RunningServer[] = [];
  let database: pg.Pool;
  let project: Installed;
  const ports = (): number[] => servers.map(({ port }) => port);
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
    await database.query("DROP TABLE IF EXISTS accounts, customers, quorum_lock_marks");
    await database.query(blocksOf("docs/start.md", "sql", []).join(""));
    for (const { name, code } of startFiles(ports())) await project.write(name, code);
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
    const worker = spawn(process.execPath, ["worker.mjs"], { cwd: project.dir, env: { ...env(), ...more } });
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
    expect((await output).join("")).toContain('"balance":"120","msg":"deposited"');
    expect(await balance()).toBe("120");
  }

  test("the README's example stores the provider's plan, unless a newer holder has written", async () => {
    await database.query("CREATE TABLE customers (id, plan) AS VALUES (7, 'free')");
    const code = blocksOf("README.md", "js", [])
      .join("")
      .replace(/\["redis.*?\]/, JSON.stringify(urls()));
    await project.write("readme.mjs", `${code}process.exit();`);
    await project.write(
      "app.js",
      `exports.pool = new (require("pg").Pool)({ connectionString: process.env.DATABASE_URL });
      exports.billing = { getSubscription: async () => ({ plan: process.argv[2] }) };`,
    );
    const sync = (plan: string) => project.run(process.execPath, ["readme.mjs", plan], env());

    await sync("team");
    await database.query("UPDATE quorum_lock_marks SET token = token + 1e12");
    await expect(sync("stale")).rejects.toThrow("STALE_TOKEN");
    expect((await database.query("SELECT plan FROM customers")).rows).toEqual([{ plan: "team" }]);
  });

  test("the stale write is rejected", async () => {
    expect(await project.run(process.execPath, ["stale.mjs"], env())).toMatch(/^STALE_TOKEN$/m);
    expect(await balance()).toBe("120");
  });

  test("the test passes", async () => {
    expect(await project.run(process.execPath, ["--test"], env())).toContain("pass 1");
  });

  test("the worker finishes its deposit after SIGTERM, although Redis is down", async () => {
    await servers[0]?.kill();
    await expectCleanShutdown();
  });

  test("the worker exits after its drain, although its deposit is stuck", async () => {
    for (const { name, code } of startFiles(ports()))
      await project.write(name, code.replace("10_000", "200"));
    const { closed } = await stopBlockedWorker();
    expect(await closed).toEqual([0, null]);
    expect(await balance()).toBe("100");
  });

  test("on a laptop, the worker only needs PostgreSQL", async () => {
    await project.write("locker.mjs", blocksOf("docs/start.md", "ts", []).join(""));
    await expectCleanShutdown({ QUORUM_LOCK_BACKENDS: env().DATABASE_URL });
  });
});
