// What `run` loads before its command starts. Each file costs a millisecond or more, on every run.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { initServers } from "../tools/init-servers.js";
import { describeWithServer } from "../tools/servers/needs.js";
import { test } from "./running-cli.js";

const moduleOf = (source: string): string => `data:text/javascript,${encodeURIComponent(source)}`;

await describeWithServer("redis-7", "the start of run", () => {
  test("imports few files, and neither the driver nor what other commands need", async ({
    cli,
    folder,
    redises,
  }) => {
    const urls = (await redises(3)).map(({ url }) => url);
    await initServers(urls);
    const log = join(folder, "imports");
    const hooks = moduleOf(`import { appendFileSync } from "node:fs";
      export function load(url, context, next) {
        if (url.startsWith("file:")) appendFileSync(${JSON.stringify(log)}, url + "\\n");
        return next(url, context);
      }`);
    const preload = join(folder, "preload.mjs");
    writeFileSync(preload, `import { register } from "node:module"; register(${JSON.stringify(hooks)});`);

    const env = { NODE_OPTIONS: `--import ${preload}`, QUORUM_LOCK_BACKENDS: urls.join(",") };
    expect(await cli(["run", "--key", "k", "--", "true"], { env }).exited).toBe(0);
    const imported = readFileSync(log, "utf8").trim().split("\n");
    const packages = imported.flatMap((url) => /.*\/node_modules\/([^/]+)/.exec(url)?.[1] ?? []);
    expect(new Set(packages)).toEqual(new Set(["commander", "ansi-styles"]));
    expect(imported.length).toBeLessThanOrEqual(40);
  });
});
