/** With real releases from the registry. */
import { expect, onTestFinished, test } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { startServer } from "../../support/servers/start-server.js";
import { npmInstall } from "../installed.js";

test("the package installs beside yaml 1, and uses its own", async () => {
  const project = await npmInstall({ yaml: "1.10.2" });
  onTestFinished(() => project.remove());
  await project.write("locks.yaml", 'backends: ["memory:"]');
  await project.write(
    "main.mjs",
    `import { openLocker } from "quorum-lock/config";
      const locker = await openLocker({ file: "locks.yaml" });
      console.log(await locker.withLock("report", () => "granted"));
      await locker.close();`,
  );

  expect(await project.run(process.execPath, ["main.mjs"])).toBe("granted\n");
});

const OPEN = `import { openLocker } from "quorum-lock/config";
  const open = async (url) => {
    const locker = await openLocker({ backends: [url], restartGuard: "off" });
    return locker.withLock("report", () => "granted").finally(() => locker.close());
  };
  const show = (promise) => promise.catch(({ code, message }) => code + ": " + message).then(console.log);`;

test("the package installs beside old drivers, and only refuses one that is used", async () => {
  const project = await npmInstall({
    "@opentelemetry/api": "1.2.0",
    ioredis: "4.14.1",
    libsql: "0.3.19",
    mongodb: "5.9.2",
    mysql2: "2.3.3",
    pg: "8.8.0",
    redis: "4.7.1",
  });
  onTestFinished(() => project.remove());
  await project.write(
    "main.mjs",
    `${OPEN}
      import Database from "libsql";
      import { instrumentLocker } from "quorum-lock/opentelemetry";
      import { sqlite } from "quorum-lock/sqlite";
      await show(open("memory:"));
      for (const scheme of ["redis", "redis+cluster", "mongodb", "postgres"]) await show(open(scheme + "://127.0.0.1:1"));
      await show((async () => sqlite(new Database("locks.db")))());
      await show((async () => instrumentLocker([]))());`,
  );

  const needed = [
    "ioredis 4.28",
    "ioredis 4.28",
    "mongodb 6.4",
    "pg 8.9",
    "libsql 0.4",
    "@opentelemetry/api 1.3",
  ];
  expect((await project.run(process.execPath, ["main.mjs"])).trimEnd().split("\n")).toEqual([
    "granted",
    ...needed.map((each) => expect.stringMatching(`^MISSING_PACKAGE: .* needs ${each} or later`)),
  ]);
});

await describeWithServer("redis-7", "an old ioredis that works", (server) => {
  test.for(["4.28.5", "5.0.0", "5.3.2"])("%s takes a lock, in the library and the CLI", async (ioredis) => {
    const [project, redis] = [await npmInstall({ ioredis }), await startServer(server)];
    onTestFinished(() => project.remove());
    onTestFinished(() => redis.stop());
    await project.write("main.mjs", `${OPEN}\nawait show(open(${JSON.stringify(redis.url)}));`);

    expect(await project.run(process.execPath, ["main.mjs"])).toBe("granted\n");
    const args = `run --backend ${redis.url} --restart-guard off --key k -- echo ran`.split(" ");
    expect(await project.run("node_modules/.bin/quorum-lock", args)).toBe("ran\n");
  });
});
