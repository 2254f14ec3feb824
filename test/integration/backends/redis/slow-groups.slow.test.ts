/** Sentinel groups and Clusters behind a slow network. The clients' `natMap` sends them through the proxy. */
import { Cluster, Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { createLocker } from "../../../../src/index.js";
import { test as plainTest } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { freePort } from "../../../support/servers/free-port.js";
import { startCluster, startSentinel } from "../../../support/servers/redis-server.js";
import { itLocksOverSlowNetworks, type Connect, type SlowSetup } from "../every/slow-networks.js";

function describeGroup<Group extends { stop(): Promise<void> }>(
  title: string,
  start: () => Promise<Group>,
  behindProxy: (group: Group) => SlowSetup["running"],
  connect: (group: Group, address: Parameters<Connect>[0]) => Redis | Cluster,
): void {
  describe.concurrent(title, () => {
    let group: Group;
    beforeAll(async () => void (group = await start()));
    afterAll(() => group.stop());
    // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
    const test = plainTest.extend<SlowSetup>({ running: ({}, use) => use(behindProxy(group)) });
    itLocksOverSlowNetworks(test, {
      connect: (address) => redis(connect(group, address), { durable: true }),
    });
  });
}

await describeWithServer("redis-7", "a distant", () => {
  describeGroup(
    "primary of a Sentinel group",
    startSentinel,
    ({ master }) => master,
    ({ sentinel, master, masterName }, { host, port, connectTimeoutMs = 0 }) =>
      new Redis({
        sentinels: [{ host, port: sentinel.port }],
        name: masterName,
        natMap: { [`${host}:${master.port}`]: { host, port } },
        connectTimeout: connectTimeoutMs,
        lazyConnect: true,
      }),
  );

  describeGroup(
    "Sentinel",
    startSentinel,
    ({ sentinel }) => sentinel,
    ({ masterName }, { host, port, connectTimeoutMs = 0 }) =>
      new Redis({
        sentinels: [{ host, port }],
        name: masterName,
        connectTimeout: connectTimeoutMs,
        lazyConnect: true,
      }),
  );

  plainTest(
    "Sentinel that still names a dead primary is passed over for the next",
    async ({ onTestFinished }) => {
      const [stale, right] = await Promise.all([startSentinel(), startSentinel()]);
      onTestFinished(async () => void (await Promise.all([stale.stop(), right.stop()])));
      await stale.sentinel.cli("SENTINEL", "REMOVE", stale.masterName);
      await stale.sentinel.cli(
        "SENTINEL",
        "MONITOR",
        stale.masterName,
        "127.0.0.1",
        `${await freePort()}`,
        "2",
      );

      const sentinels = [stale, right].map(({ sentinel }) => ({ host: "127.0.0.1", port: sentinel.port }));
      const client = new Redis({ sentinels, name: right.masterName, lazyConnect: true });
      const locker = createLocker({ backends: [redis(client, { durable: true })] });
      onTestFinished(async () => void (await locker.close()));
      await expect(locker.acquire("key", { waitMs: 10_000 })).resolves.toHaveProperty("token");
    },
  );

  plainTest("Sentinel is not passed over after a single failed dial", async ({ onTestFinished }) => {
    const [right, stale] = await Promise.all([startSentinel(), startSentinel()]);
    onTestFinished(async () => void (await Promise.all([stale.stop(), right.stop()])));

    const detours = [{ host: "127.0.0.1", port: await freePort() }];
    const sentinels = [right, stale].map(({ sentinel }) => ({ host: "127.0.0.1", port: sentinel.port }));
    const natMap = () => detours.shift() ?? null;
    const client = new Redis({ sentinels, name: right.masterName, natMap, lazyConnect: true });
    const locker = createLocker({ backends: [redis(client, { durable: true })] });
    onTestFinished(async () => void (await locker.close()));
    await locker.acquire("key", { waitMs: 10_000 });
    expect(await stale.master.cli("DBSIZE")).toBe(0);
  });

  describeGroup(
    "Cluster",
    startCluster,
    ({ nodes }) => nodes[0] as SlowSetup["running"],
    ({ nodes }, { host, port, connectTimeoutMs = 0 }) =>
      new Cluster([{ host, port }], {
        natMap: { [`${host}:${nodes[0]?.port}`]: { host, port } },
        redisOptions: { connectTimeout: connectTimeoutMs },
        lazyConnect: true,
      }),
  );
});
