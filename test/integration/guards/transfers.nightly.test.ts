/**
 * The transfers of examples/fencing/ in Redis and MongoDB, many at once, while newer holders keep
 * taking accounts over.
 */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { addExamples } from "../../package/examples/add-examples.js";
import { install, type Installed } from "../../package/installed.js";
import { startReplicaSet } from "../../support/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedis } from "../../support/servers/redis-server.js";

let project: Installed;
beforeAll(async () => {
  project = await install(["mongodb", "ioredis"]);
  await addExamples(project, ["fencing/redis-transfer", "fencing/mongodb-transfer"]);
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
