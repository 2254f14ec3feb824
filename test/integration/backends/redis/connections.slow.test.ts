/** Connections that break and come back, with each supported client. */
import { createServer } from "node:net";
import { Redis } from "ioredis";
import { describe, expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { freePort } from "../../../support/servers/free-port.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startCluster, startSentinel, type RunningRedis } from "../../../support/servers/redis-server.js";
import { EVERY_IOREDIS } from "./every-client.js";
import {
  acquire,
  ALICE,
  eventualFault,
  eventually,
  figure,
  grant,
  putInService,
  test as plainTest,
} from "../../../support/kit.js";

await describeWithServer("redis-7", "a Sentinel group", () => {
  plainTest.concurrent(
    "skips a Sentinel that accepts a connection and never answers",
    async ({ session, after }) => {
      const group = await startSentinel();
      after(() => group.stop());
      const deaf = createServer(() => undefined);
      const port = await freePort();
      await new Promise<void>((resolve) => deaf.listen(port, "127.0.0.1", resolve));
      after(() => deaf.close());
      const sentinels = [port, group.sentinel.port].map((each) => ({ host: "127.0.0.1", port: each }));
      const opened = session(redis(new Redis({ sentinels, name: group.masterName, lazyConnect: true })));
      await eventually("connected", () => opened.status());
    },
  );

  describe.concurrent("moves its connections to the new primary after a manual failover", () => {
    for (const [name, { openSentinelClient }] of Object.entries(EVERY_IOREDIS)) {
      plainTest(
        `although the password of the Sentinel has changed, with ${name}`,
        async ({ session, after }) => {
          const group = await startSentinel();
          after(() => group.stop());
          const { master, sentinel, replica, masterName } = group;
          await sentinel.cli("ACL", "SETUSER", "app", "on", ">monday", "~*", "&*", "+@all");
          for (const each of [master, replica]) {
            await each.cli("ACL", "SETUSER", "lock", "on", ">secret", "~*", "&*", "+@all");
          }
          const users = openSentinelClient({
            sentinels: [{ host: "127.0.0.1", port: sentinel.port }],
            name: masterName,
            username: "lock",
            password: "secret",
            sentinelUsername: "app",
            sentinelPassword: "monday",
            lazyConnect: true,
          });
          const opened = session(redis(users), { restartGuard: "off" });
          await putInService(opened);
          opened.watch?.(() => undefined);
          const token = await grant(opened, "k");
          const connected = async (to: RunningRedis): Promise<boolean> =>
            (await connectionsOf(to, "lock")).length === 2;
          await eventually("both are connected", () => connected(master));
          await eventually(
            "the replica has the lock",
            async () => (await replica.cli("EXISTS", "ql:{:k}:l")) === 1,
          );

          await sentinel.cli("ACL", "SETUSER", "app", "resetpass", ">tuesday");
          Object.assign(users.options, { sentinelPassword: "tuesday" });
          await sentinel.cli("CLIENT", "KILL", "USER", "app");
          await eventually("the failover begins", () => sentinel.cli("SENTINEL", "FAILOVER", masterName));
          await eventually("announced", async () => {
            const address = await sentinel.cli("SENTINEL", "GET-MASTER-ADDR-BY-NAME", masterName);
            return String(address).endsWith(`,${replica.port}`);
          });
          const ms = await eventually("both follow", () => connected(replica));
          figure(`connections to the new master after its announcement, ${name}`, `${ms.toFixed(0)} ms`);
          const extend = { key: "k", owner: ALICE, ttlMs: 15_000, token, mayHeal: true };
          expect((await opened.extend(extend)).kind).toMatch(/extended|recreated/);
          expect(await replica.cli("EXISTS", "ql:{:k}:l")).toBe(1);
        },
      );
    }
  });
});

await describeWithServer("redis-7", "a Cluster whose password was changed", () => {
  for (const [name, { openCluster }] of Object.entries(EVERY_IOREDIS)) {
    plainTest.concurrent(`works again with the new one, with ${name}`, async ({ session, after }) => {
      const cluster = await startCluster();
      after(() => cluster.stop());
      const [node] = cluster.nodes;
      if (node === undefined) throw new Error("no node");
      await node.cli("ACL", "SETUSER", "app", "on", ">monday", "~*", "&*", "+@all");
      const redisOptions = { username: "app", password: "monday" };
      const users = openCluster([{ host: "127.0.0.1", port: node.port }], {
        redisOptions,
        lazyConnect: true,
      });
      const opened = session(redis(users, { durable: true }));
      await grant(opened, "k");
      await node.cli("ACL", "SETUSER", "app", "resetpass", ">tuesday");
      await node.cli("CLIENT", "KILL", "USER", "app");
      await eventualFault(() => acquire(opened, "k2"), "BACKEND_AUTH");
      Object.assign(users.options.redisOptions ?? {}, { password: "tuesday" });
      await eventually("the lock works", () => grant(opened, "k3"));
    });
  }
});

await describeWithServer("redis-7", "a slow connection", () => {
  plainTest("answers 200 requests together", async ({ server, proxyTo, inService }) => {
    const running = await server();
    const proxy = await proxyTo(running);
    const session = await inService(proxy);
    proxy.delayMs = 100;
    // So the server does not know the script.
    await running.cli("SCRIPT", "FLUSH");
    const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
    expect(await proxy.roundTripsOf(() => Promise.all(keys.map((key) => grant(session, key))))).toBe(1);
  });
});

async function connectionsOf(server: RunningRedis, user: string): Promise<readonly string[]> {
  const list = String(await server.cli("CLIENT", "LIST"));
  return list.split("\n").filter((line) => line.includes(` user=${user} `));
}
