/** Lost replies with the clients for Cluster and Sentinel, which have their own ways to resend a command. */
import { Cluster, Redis } from "ioredis";
import { Cluster as Cluster5 } from "ioredis-5";
import { Cluster as Cluster54 } from "ioredis-5.4";
import { createCluster, createSentinel } from "redis";
import { createCluster as createCluster5 } from "redis-5";
import { afterAll, beforeAll, describe, onTestFinished } from "vitest";
import type { RedisGuardClient } from "../../../src/guard/redis.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startCluster, startSentinel } from "../../support/servers/redis-server.js";
import { startTcpProxy } from "../../support/servers/tcp-proxy.js";
import { testLostReply } from "./lost-reply.js";

type Address = { host: string; port: number };
type Client = RedisGuardClient & { on(event: "error", listener: () => void): unknown } & (
    | { destroy(): unknown }
    | { disconnect(): unknown }
  );
/** `proxyOf` maps each server's address to its proxy. */
type Connect = (seed: Address, proxyOf: Record<string, Address>, name: string) => Client | Promise<Client>;

const CLUSTER_CLIENTS: Readonly<Record<string, Connect>> = {
  "ioredis 6": (seed, natMap) => new Cluster([seed], { natMap }),
  "ioredis 6 whose nodes reconnect without resending": (seed, natMap) =>
    new Cluster([seed], {
      natMap,
      clusterNodeRetryStrategy: () => 10,
      redisOptions: { autoResendUnfulfilledCommands: false },
    }),
  "ioredis 5": (seed, natMap) => new Cluster5([seed], { natMap, enableAutoPipelining: true }),
  "ioredis 5.4": (seed, natMap) => new Cluster54([seed], { natMap }),
  "node-redis 6": (socket, nodeAddressMap) =>
    createCluster({ rootNodes: [{ socket }], nodeAddressMap }).connect(),
  "node-redis 5": (socket, nodeAddressMap) =>
    createCluster5({ rootNodes: [{ socket }], nodeAddressMap }).connect(),
};

const SENTINEL_CLIENTS: Readonly<Record<string, Connect>> = {
  "ioredis 6": (seed, natMap, name) => new Redis({ sentinels: [seed], natMap, name }),
  "node-redis 6": (seed, nodeAddressMap, name) =>
    createSentinel({ sentinelRootNodes: [seed], nodeAddressMap, name }).connect(),
};

await describeWithServer("redis-7", "guards in a Redis Cluster", (server) => {
  let cluster: Awaited<ReturnType<typeof startCluster>>;
  beforeAll(async () => void (cluster = await startCluster({ server, nodes: 3 })));
  afterAll(() => cluster?.stop());

  describe.each(Object.entries(CLUSTER_CLIENTS))("with %s", (_, connect) => {
    testLostReply(() => clientsOf(connect, { seeds: cluster.nodes, nodes: cluster.nodes, name: "" }));
  });
});

await describeWithServer("redis-7", "guards behind Sentinel", (server) => {
  let group: Awaited<ReturnType<typeof startSentinel>>;
  beforeAll(async () => void (group = await startSentinel({ server })));
  afterAll(() => group?.stop());

  describe.each(Object.entries(SENTINEL_CLIENTS))("with %s", (_, connect) => {
    testLostReply(() =>
      clientsOf(connect, { seeds: [group.sentinel], nodes: [group.master], name: group.masterName }),
    );
  });
});

type Servers = readonly { readonly port: number }[];

async function clientsOf(
  connect: Connect,
  { seeds, nodes, name }: { seeds: Servers; nodes: Servers; name: string },
) {
  const host = "127.0.0.1";
  const proxies = await Promise.all(nodes.map(({ port }) => startTcpProxy({ targetPort: port })));
  for (const proxy of proxies) onTestFinished(() => proxy.close());

  const open = async (proxyOf: Record<string, Address>): Promise<Client> => {
    const client = await connect({ host, port: seeds[0]?.port ?? 0 }, proxyOf, name);
    client.on("error", () => undefined);
    onTestFinished(async () => void (await ("destroy" in client ? client.destroy() : client.disconnect())));
    return client;
  };
  const proxyOf = Object.fromEntries(
    proxies.map(({ targetPort, port }) => [`${host}:${targetPort}`, { host, port }]),
  );
  return { direct: await open({}), proxied: await open(proxyOf), proxies };
}
