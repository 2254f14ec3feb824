/**
 * The transfers of docs/locking/fencing.md in Redis and MongoDB, many at once, while newer holders keep
 * taking accounts over.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { install, root, type Installed } from "../../../docs/package/installed.js";
import { startReplicaSet } from "../../../tools/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../../tools/servers/needs.js";
import { startRedis } from "../../../tools/servers/redis-server.js";

const HEADINGS = { redis: "Redis and Valkey", mongodb: "MongoDB" };

let project: Installed;
beforeAll(async () => {
  project = await install(["@types/node", "undici-types", "mongodb", "ioredis"]);
  const page = readFileSync(join(root, "docs/locking/fencing.md"), "utf8");
  for (const [name, heading] of Object.entries(HEADINGS)) {
    const [, section = ""] = page.split(`\n## ${heading}\n`);
    const blocks = [...section.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, code = ""]) => code);
    await project.write(`${name}.mts`, blocks.find((code) => code.includes("function transfer(")) ?? "");
  }
  const options = "--module nodenext --target es2023 --strict --skipLibCheck --types node";
  await project.tsc([...options.split(" "), "redis.mts", "mongodb.mts"]);
  await project.write("transfers.mjs", readFileSync(new URL("transfers.mjs", import.meta.url), "utf8"));
});
afterAll(() => project?.remove());

await describeWithServer("redis-7", "the transfer in Redis", () => {
  test("is all or nothing", async () => expectBalanced("redis", await startRedis()));
});

await describeWithServer("mongodb-8", "the transfer in MongoDB", () => {
  test("is all or nothing", async () => expectBalanced("mongodb", await startReplicaSet("mongodb-8", [{}])));
});

async function expectBalanced(
  store: string,
  server: { url: string; stop(): Promise<unknown> },
): Promise<void> {
  onTestFinished(async () => void (await server.stop()));
  const printed = await project.run(process.execPath, ["transfers.mjs", store, server.url]);
  const { outcomes, expected, balances } = JSON.parse(printed);
  expect(outcomes).toEqual(["STALE_TOKEN", "declined", "done"]);
  expect(balances).toEqual(expected);
}
