/** The programs of docs/locking/cron-jobs.md, each as three processes on real servers. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished, test } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startRedises } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { install, type Installed } from "../installed.js";
import { addExamples } from "./add-examples.js";
import { dialectOf, startJobDatabase, type JobServer } from "./job-database.js";

const SEND_REPORT = `
  import { setTimeout as sleep } from "node:timers/promises";
  async function sendReport(lease, period) {
    console.log("Started", period.toISOString());
    await sleep(300, undefined, { signal: lease.signal });
    console.log("Finished", period.toISOString());
  }`;

async function startLockServers(): Promise<string> {
  const servers = await startRedises(3);
  onTestFinished(async () => void (await Promise.all(servers.map((each) => each.stop()))));
  await initServers(servers);
  return servers.map(({ url }) => url).join();
}

/** The page's program, with a period of two seconds and a timer that fires every second. */
async function installProgram(server: JobServer): Promise<Installed> {
  const project = await install(["pg", "mysql2", "ioredis", "croner"]);
  onTestFinished(() => project.remove());
  const dialect = dialectOf(server);
  await addExamples(project, [`cron/${dialect}`]);
  await addExamples(project, [`cron/${dialect}-main`], (code) =>
    code
      .replace(/^declare function sendReport.*/m, SEND_REPORT)
      .replace('"0 2 * * *"', '"*/2 * * * * *"')
      .replace('"* * * * *"', '"* * * * * *"')
      .replace("shop.", "test.")
      .concat('console.log("Ready");'),
  );
  await project.write("main.js", `import "./${dialect}-main.js";`);
  return project;
}

function startReplica({ dir }: Installed, env: NodeJS.ProcessEnv) {
  const child = spawn(process.execPath, ["main.js"], { cwd: dir, env: { ...process.env, ...env } });
  onTestFinished(() => void child.kill("SIGKILL"));
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += String(text)));

  const periods = (verb: string): string[] => output.match(new RegExp(`(?<=^${verb} )\\S+$`, "gm")) ?? [];
  return { child, periods, output: () => output };
}

for (const server of ["postgres", "mariadb"] as const) {
  await describeWithAllServers(["redis-7", server], "the cron guide's program", () => {
    test("starts no period twice, with a late timer, a kill and a SIGTERM", async () => {
      const [project, database] = [await installProgram(server), await startJobDatabase(server)];
      const env = {
        QUORUM_LOCK_BACKENDS: await startLockServers(),
        QUORUM_LOCK_TTL: "3s",
        DATABASE_URL: database.url,
      };
      const late = startReplica(project, env);
      const punctual = [startReplica(project, env), startReplica(project, env)];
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

      await until("all are up", () => all.every((each) => each.output().includes("Ready")));

      // This replica only wakes up when another has finished the period, and so finds the key free.
      await untilMore("Finished");
      late.child.kill("SIGSTOP");
      await untilMore("Finished", punctual);
      late.child.kill("SIGCONT");
      await untilMore("Finished");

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

    test("starts a period that falls into a quarantine", async () => {
      const [project, database] = [await installProgram(server), await startJobDatabase(server)];
      const servers = await startRedises(3);
      onTestFinished(async () => void (await Promise.all(servers.map((each) => each.stop()))));
      // The quarantine then lasts five seconds, which is longer than a period.
      await initServers(servers, { maxValidityMs: 3_000 });
      const { periods, output } = startReplica(project, {
        QUORUM_LOCK_BACKENDS: servers.map(({ url }) => url).join(),
        QUORUM_LOCK_MAX_VALIDITY: "3s",
        DATABASE_URL: database.url,
      });
      const until = (what: string, isDone: () => boolean): Promise<void> =>
        waitUntil({ what, timeoutMs: 30_000, detail: output }, async () => isDone());
      await until("a report", () => periods("Finished").length > 0);

      await Promise.all(servers.map((each) => each.restart({ empty: true })));
      const next = new Date(Math.ceil(Date.now() / 2_000) * 2_000).toISOString();
      await until(`the report of ${next}`, () => periods("Finished").includes(next));
    });
  });
}

await describeWithAllServers(["redis-7"], "the cron guide", () => {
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
