// What `run` loads before its command starts. Each file costs a millisecond or more, on every run.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { test } from "./running-cli.js";

await describeWithServer("redis-7", "the start of run", () => {
  test("loads few files, and nothing that only other commands or backends need", async ({
    cli,
    folder,
    redises,
  }) => {
    const urls = (await redises(3)).map(({ url }) => url);
    await initServers(urls);
    const log = join(folder, "loaded");
    const preload = join(folder, "preload.cjs");
    const write = `require("node:fs").writeFileSync(${JSON.stringify(log)}, JSON.stringify(Object.keys(require.cache)))`;
    writeFileSync(preload, `if (process.argv.includes("run")) process.on("exit", () => ${write});`);

    const env = { NODE_OPTIONS: `--require ${preload}`, QUORUM_LOCK_BACKENDS: urls.join(",") };
    expect(await cli(["run", "--key", "k", "--", "true"], { env }).exited).toBe(0);
    const loaded = JSON.parse(readFileSync(log, "utf8")) as readonly string[];
    const own = loaded.filter((file) => !file.includes("/node_modules/"));
    expect(loaded.join("\n")).toContain("/node_modules/ioredis/");
    expect(loaded.join("\n")).not.toMatch(
      /\/node_modules\/(pino|yaml|pg|mysql2|mongodb|etcd3|memjs)\/|\/(layout|table)\.js/,
    );
    expect(own.length).toBeLessThanOrEqual(30);
  });
});
