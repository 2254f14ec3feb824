import { Cluster } from "ioredis";
import { createCluster } from "redis";
import { afterAll, beforeAll, expect } from "vitest";
import { StaleTokenError } from "../../../src/core/errors/errors.js";
import { redisGuard } from "../../../src/guard/redis.js";
import { test } from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startCluster, type RunningCluster } from "../../tools/servers/redis-server.js";
import { describeRedisGuards } from "./redis.cases.js";

await describeRedisGuards("redis-7", { writesPerHolder: 3_000 });

await describeWithServer("redis-7", "guards in a Redis Cluster", (name) => {
  let cluster: RunningCluster;
  let client: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ server: name, nodes: 3 });
    client = new Cluster(cluster.nodes.map(({ port }) => ({ host: "127.0.0.1", port })));
    client.on("error", () => undefined);
  });
  afterAll(async () => {
    client?.disconnect();
    await cluster?.stop();
  });

  test("the mark is in the slot of the key or of its hash tag", async () => {
    for (let i = 0; i < 20; i++) {
      await redisGuard(client).set({ key: `k${i}`, token: 34 }, `{k${i}}:data`, i);
      await redisGuard(client).set({ key: `a{tag${i}}b`, token: 34 }, `{tag${i}}:data`, i);
      await expect(
        redisGuard(client).set({ key: `k${i}`, token: 33 }, `{k${i}}:data`, "stale"),
      ).rejects.toThrow(StaleTokenError);
    }
  });

  test("node-redis finds the node of each slot", async ({ after }) => {
    const own = await createCluster({ rootNodes: cluster.nodes.map(({ url }) => ({ url })) }).connect();
    after(() => own.destroy());
    for (let i = 0; i < 20; i++) {
      const data = `{n${i}}:data`;
      await redisGuard(own).set({ key: `n${i}`, token: 34 }, data, i);
      await expect(redisGuard(client).set({ key: `n${i}`, token: 33 }, data, i)).rejects.toThrow(
        StaleTokenError,
      );
    }
  });

  test("a script for several keys needs one hash tag, and the error says so", async ({ after }) => {
    const nodeRedis = await createCluster({ rootNodes: cluster.nodes.map(({ url }) => ({ url })) }).connect();
    after(() => nodeRedis.destroy());
    const setBoth = "return redis.call('MSET', KEYS[1], 1, KEYS[2], 1)";

    for (const own of [client, nodeRedis]) {
      const transfer = (keys: string[]): Promise<unknown> =>
        redisGuard(own).eval({ tokens: new Map(keys.map((key) => [key, 1])) }, setBoth, { keys });
      expect(await transfer(["{bank}:7", "{bank}:8"])).toBe("OK");
      await expect(transfer(["7", "8"])).rejects.toMatchObject({
        code: "INVALID_OPTION",
        message: expect.stringContaining("one hash tag"),
      });
    }
  });

  test.for(["k", "{bank}:7", "a{b}c"])(
    "data outside the slot of %s is refused, and the error names a valid key",
    async (lockKey) => {
      const write = (key: string) => redisGuard(client).set({ key: lockKey, token: 1 }, key, "v");
      const error: unknown = await write("elsewhere").catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({ code: "INVALID_OPTION" });
      expect(await client.get("elsewhere")).toBe(null);

      await write(`${/(\S+)…/.exec(String(error))?.[1]}data`);
    },
  );
});
