import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { install, root, type Installed } from "../../docs/package/installed.js";
import { block } from "../../cli/schedulers/hosts.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startRedises, type RunningRedis } from "../../tools/servers/redis-server.js";
import { waitUntil } from "../../tools/servers/wait-until.js";

const REPORTS = 4;

await describeWithServer("redis-7", "the README's examples over Redis", () => {
  let project: Installed;
  let servers: RunningRedis[] = [];
  beforeAll(async () => {
    servers = await startRedises(3);
    project = await install(["ioredis"]);
    await project.run(process.execPath, ["node_modules/quorum-lock/dist/bin/main.js", "init"], {
      QUORUM_LOCK_BACKENDS: servers.map(({ url }) => url).join(),
    });
  });
  afterAll(async () => {
    await Promise.all(servers.map((server) => server.stop()));
    await project.remove();
  });

  test("the lock example writes through its guard, and exits", async () => {
    const [, code = ""] = /^```js\n(.*?)^```$/ms.exec(readFileSync(`${root}README.md`, "utf8")) ?? [];
    await project.write("lock.mjs", code.replace("7001", String(servers[0]?.port)));
    const urls = servers.map(({ url }) => url);
    await project.run(process.execPath, ["lock.mjs"], { QUORUM_LOCK_BACKENDS: urls.join() });
    expect(await servers[0]?.cli("GET", "invoice:42:status")).toBe("paid");
  });

  test("the job runs unchanged on two hosts, each time on only one", async () => {
    const code = block("Run a scheduled job once", readFileSync(`${root}README.md`, "utf8"));
    expect(code).toContain(`"* * * * *"`);
    // Each second instead of each minute.
    await project.write("example.mjs", code.replace(`"* * * * *"`, `"* * * * * *"`));
    const backends = servers.map(({ port }) => `redis://127.0.0.1:${port}`).join();
    const env = { ...process.env, QUORUM_LOCK_BACKENDS: backends };
    let printed = "";
    const machines = [1, 2].map(() => spawn(process.execPath, ["example.mjs"], { cwd: project.dir, env }));
    for (const { stdout } of machines) stdout.on("data", (text) => (printed += text));
    const reports = (): readonly string[] => printed.split("\n").filter(Boolean);
    try {
      await waitUntil({ what: "reports", timeoutMs: 60_000 }, async () => reports().length >= REPORTS);
    } finally {
      for (const machine of machines) machine.kill("SIGKILL");
    }
    expect(new Set(reports()).size).toBe(reports().length);
  });
});
