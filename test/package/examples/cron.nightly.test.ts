/** The programs of docs/locking/cron-jobs.md, each as three processes on real servers. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import pg from "pg";
import { createLocker, isLockLost, type Lease } from "../../../src/index.js";
import { postgresGuard } from "../../../src/guard/postgres.js";
import { memory } from "../../../src/backends/memory.js";
import { loseLease } from "../../../src/testing/index.js";
import { expect, onTestFinished, test } from "vitest";
import { catchUp } from "../../../examples/recipes/resume-period.js";
import { initServers } from "../../support/init-servers.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startRedises } from "../../support/servers/redis-server.js";
import { startPostgres } from "../../support/servers/start-sql.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { install, root } from "../installed.js";
import { addExamples } from "./add-examples.js";

const HOUR_MS = 3_600_000;

async function startLockServers(): Promise<string> {
  const servers = await startRedises(3);
  onTestFinished(async () => void (await Promise.all(servers.map((each) => each.stop()))));
  await initServers(servers);
  return servers.map(({ url }) => url).join();
}

function startReplica(env: NodeJS.ProcessEnv) {
  const child = spawn(process.execPath, [join(root, "examples/cron.mjs")], {
    env: { ...process.env, ...env },
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += String(text)));

  const periods = (verb: string): string[] => output.match(new RegExp(`(?<=^${verb} )\\S+$`, "gm")) ?? [];
  return { child, periods, output: () => output };
}

await describeWithAllServers(["redis-7", "postgres"], "the cron guide", () => {
  test("its example starts no period twice, with a late timer, a kill and an immediate exit", async () => {
    const database = await startPostgres();
    onTestFinished(() => database.stop());
    const env = {
      QUORUM_LOCK_BACKENDS: await startLockServers(),
      QUORUM_LOCK_TTL: "3s",
      DATABASE_URL: database.url,
      SCHEDULE: "*/2 * * * * *",
    };
    const late = startReplica(env);
    const punctual = [startReplica(env), startReplica(env)];
    const all = [late, ...punctual];
    const periods = (verb: string): string[] => all.flatMap((each) => each.periods(verb));
    const detail = (): string => all.map((each) => each.output()).join("\n");
    const until = (what: string, isDone: () => boolean): Promise<void> =>
      waitUntil({ what, timeoutMs: 60_000, detail }, async () => isDone());

    async function untilMore(verb: string, of = all): Promise<(typeof all)[number]> {
      const counts = of.map((each) => each.periods(verb).length);
      const find = () => of.find((each, i) => each.periods(verb).length > (counts[i] ?? 0));
      await until(`another "${verb}"`, () => find() !== undefined);
      return find() ?? expect.fail();
    }

    await until("all are up", () => all.every((each) => each.output().includes("is due")));

    // This replica only wakes up when another has finished the period, and so finds the key free.
    await untilMore("Finished");
    late.child.kill("SIGSTOP");
    await untilMore("Finished", punctual);
    const finished = periods("Finished").sort().at(-1) ?? "";
    late.child.kill("SIGCONT");
    await until("the late tick", () =>
      ["Started", "Skipped"].flatMap(late.periods).some((at) => at >= finished),
    );

    const killed = await untilMore("Started");
    killed.child.kill("SIGKILL");
    const others = all.filter((each) => each !== killed);

    const leaving = await untilMore("Started", others);
    leaving.child.kill("SIGTERM");
    expect(await once(leaving.child, "close")).toEqual([0, null]);
    expect(leaving.periods("Finished").at(-1)).toBe(leaving.periods("Started").at(-1));

    await untilMore("Finished");
    const started = periods("Started");
    expect(started, detail()).toEqual([...new Set(started)]);
    expect(started.filter((at) => Date.parse(at) % 2_000 !== 0)).toEqual([]);
  });

  test("its example starts a period that falls into a quarantine", async () => {
    const [database, servers] = [await startPostgres(), await startRedises(3)];
    onTestFinished(async () => void (await Promise.all([database, ...servers].map((each) => each.stop()))));
    // The quarantine then lasts five seconds, which is longer than a period.
    await initServers(servers, { maxValidityMs: 3_000 });
    const { periods, output } = startReplica({
      QUORUM_LOCK_BACKENDS: servers.map(({ url }) => url).join(),
      QUORUM_LOCK_MAX_VALIDITY: "3s",
      DATABASE_URL: database.url,
      SCHEDULE: "*/2 * * * * *",
    });
    const until = (what: string, isDone: () => boolean): Promise<void> =>
      waitUntil({ what, timeoutMs: 30_000, detail: output }, async () => isDone());
    await until("a report", () => periods("Finished").length > 0);

    await Promise.all(servers.map((server) => server.restart({ empty: true })));
    const next = new Date(Math.ceil(Date.now() / 2_000) * 2_000).toISOString();
    await until(`the report of ${next}`, () => periods("Finished").includes(next));
  });

  test("its recipe resumes the periods that an error and a lost lock have left unfinished", async () => {
    const database = await startPostgres();
    const pool = new pg.Pool({ connectionString: database.url });
    onTestFinished(() => pool.end().then(() => database.stop()));
    await using locker = createLocker({ backends: [memory()] });
    const db = postgresGuard(pool);
    await db.createTable();
    await pool.query("CREATE TABLE report_runs (period timestamptz PRIMARY KEY, finished_at timestamptz)");

    const started: number[] = [];
    const tick = (hour: number, then: (lease: Lease) => unknown = () => undefined): Promise<unknown> =>
      catchUp(locker, db, new Date(hour * HOUR_MS), async (lease, period) => {
        started.push(period.getTime() / HOUR_MS);
        await then(lease);
      });
    await expect(tick(1, () => Promise.reject(new Error("no paper")))).rejects.toThrow("no paper");
    await expect(tick(1, loseLease)).rejects.toSatisfy(isLockLost);
    await tick(2);
    await tick(2);
    expect(started).toEqual([1, 1, 1, 2]);
  });

  test("its NestJS module reports once, although its replicas start one after the other", async () => {
    const project = await install(["ioredis", "@nestjs"]);
    onTestFinished(() => project.remove());
    await addExamples(project, ["recipes/nestjs-cron"], (code) =>
      code.replace('"0 * * * *"', '"* * * * * *"'),
    );

    // Each replica closes after the first tick that has completed.
    const main = `
      import { NestFactory } from "@nestjs/core";
      import { ReportsModule } from "./nestjs-cron.js";
      const app = await NestFactory.createApplicationContext(ReportsModule, { logger: ["error"] });
      const locker = app.get("LOCKER");
      await new Promise((done) => (locker.on("acquired", done), locker.on("acquireFailed", done)));
      await app.close();`;
    await project.write("app.mjs", main);

    const env = { QUORUM_LOCK_BACKENDS: await startLockServers() };
    const outputs = [];
    for (let i = 0; i < 3; i++) outputs.push(await project.run(process.execPath, ["app.mjs"], env));
    expect(outputs).toEqual(["reporting\n", "", ""]);
  });

  test("its NestJS module keeps the locker open while Nest waits for the last requests", async () => {
    const project = await install(["@nestjs"]);
    onTestFinished(() => project.remove());
    await addExamples(project, ["recipes/nestjs-cron"]);

    // Nest stops its HTTP server by calling the adapter's close(), which waits for the requests in flight.
    const main = `
      import { NestFactory } from "@nestjs/core";
      import { ReportsModule } from "./nestjs-cron.js";
      const lock = () => locker.withLock("account:7", () => "paid").catch(({ code }) => code).then(console.log);
      const adapter = new Proxy({ close: lock, patch() {} }, {
        get: (own, name) => own[name] ?? (name === "then" ? undefined : () => undefined),
      });
      const app = await NestFactory.create(ReportsModule, adapter, { logger: ["error"] });
      const locker = (await app.init()).get("LOCKER");
      await app.close();
      await lock();`;
    await project.write("app.mjs", main);

    const output = await project.run(process.execPath, ["app.mjs"], { QUORUM_LOCK_BACKENDS: "memory:" });
    expect(output).toBe("paid\nCLOSED\n");
  });
});
