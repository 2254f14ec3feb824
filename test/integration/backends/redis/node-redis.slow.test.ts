/**
 * Clients of node-redis (5 and 6): what breaks, what comes back, and what becomes of the user's own client.
 */
import { connect, createServer } from "node:net";
import { createClient, createClientPool, createCluster, createSentinel } from "redis";
import { createClient as createClient5, createCluster as createCluster5 } from "redis-5";
import { expect } from "vitest";
import { redis, type NodeRedisLike } from "../../../../src/backends/redis.js";
import type { Backend, BackendSession } from "../../../../src/core/store/backend.js";
import { InvalidOptionError, SameBackendError } from "../../../../src/core/errors/errors.js";
import { createLocker } from "../../../../src/core/api/create-locker.js";
import { initServers } from "../../../support/init-servers.js";
import { freePort } from "../../../support/servers/free-port.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningRedis } from "../../../support/servers/redis-server.js";
import { acquire, ALICE, BOB, eventually, grant, putInService, test } from "../../../support/kit.js";

interface Settings {
  readonly port: number;
  readonly username?: string;
  readonly password?: string;
}

const VERSIONS: readonly (readonly [version: string, make: (settings: Settings) => NodeRedisLike])[] = [
  ["6", ({ port, ...more }) => createClient({ socket: { host: "127.0.0.1", port }, ...more })],
  ["5", ({ port, ...more }) => createClient5({ socket: { host: "127.0.0.1", port }, ...more })],
];
const SOCKET_TIMEOUT_MS = 1_000;

for (const [version, make] of VERSIONS) {
  const open = async (
    session: (backend: Backend) => BackendSession,
    settings: Settings,
  ): Promise<BackendSession> => {
    const opened = session(redis(make(settings), { durable: true }));
    await putInService(opened);
    return opened;
  };

  await describeWithServer("redis-7", `a connection of node-redis ${version}`, () => {
    test("stays open while it is idle", async ({ server, session }) => {
      const redisServer = await server();
      const opened = await open(session, redisServer);
      const before = await ids(redisServer);
      await new Promise((resolve) => setTimeout(resolve, SOCKET_TIMEOUT_MS + 300));
      await grant(opened, "k");
      expect(await ids(redisServer)).toEqual(before);
    });
  });

  await describeWithServer("redis-7", `a client of node-redis ${version} of the user's own`, () => {
    test("stays free for other code, and all lockers share one duplicate", async ({ server, locker }) => {
      const redisServer = await server();
      await initServers([redisServer]);
      const { port } = redisServer;
      const own = version === "6" ? createClient({ socket: { port } }) : createClient5({ socket: { port } });
      own.on("error", () => undefined);
      await own.connect();
      const optionsBefore = { ...own.options };
      try {
        const backends = [redis(own)];
        const [first, second] = [locker({ backends }), locker({ backends })];
        const work = Promise.all(
          Array.from({ length: 50 }, async (_, i) => {
            await own.set(`theirs:${i}`, `value ${i}`);
            return own.get(`theirs:${i}`);
          }),
        );
        for (const each of [first, second]) await (await each.acquire("k")).release();
        expect(await work).toEqual(Array.from({ length: 50 }, (_, i) => `value ${i}`));
        expect(own.options).toEqual(optionsBefore);
        expect((await ids(redisServer)).length, "the user's, and one of ours").toBe(2);
        await first.close();
        await (await second.acquire("k")).release();
        await second.close();
        await eventually("ours is closed", async () => (await ids(redisServer)).length === 1);
        expect(await own.ping()).toBe("PONG");
      } finally {
        own.destroy();
      }
    });

    test("need not be connected, and stays so", async ({ server, locker }) => {
      const redisServer = await server();
      await initServers([redisServer]);
      const own = make(redisServer);
      const one = locker({ backends: [redis(own)] });
      expect(await one.withLock("k", async ({ token }) => token)).toBeGreaterThan(0n);
      expect(own).toMatchObject({ isOpen: false });
    });

    test("leaves no connection after close(), which still sends earlier requests", async ({
      server,
      session,
    }) => {
      const redisServer = await server();
      const opened = await open(session, redisServer);
      // Its script is there.
      await grant(opened, "k");
      await opened.release("k", ALICE);
      await grant(opened, "k");
      const released = opened.release("k", ALICE);
      await opened.close();
      expect(await released).toBe("released");
      await eventually("closed", async () => (await ids(redisServer)).length === 0);
    });

    test("leaves no connection if close() comes in the same turn as the first connect", async ({
      session,
      after,
    }) => {
      const seen = { accepted: 0, closed: 0 };
      const deaf = createServer((socket) => {
        seen.accepted++;
        socket.on("error", () => undefined);
        socket.on("close", () => seen.closed++);
        socket.resume();
      });
      const port = await freePort();
      await new Promise<void>((resolve) => deaf.listen(port, "127.0.0.1", resolve));
      after(() => deaf.close());
      await session(redis(make({ port }))).close();
      // The server accepts in order, so once it has seen this connection, it has seen any of the adapter's.
      await new Promise((resolve) => connect(port, "127.0.0.1").resume().end().once("close", resolve));
      await eventually("all are closed", async () => seen.accepted > 0 && seen.closed === seen.accepted);
    });
  });
}

await describeWithServer("redis-7", "a client of node-redis", () => {
  test("puts its keyPrefix in front of all keys, like ioredis", async ({ server, client, session }) => {
    const redisServer = await server();
    const { port } = redisServer;
    const prefixed = session(redis(createClient({ socket: { port }, keyPrefix: "app:" }), { durable: true }));
    await putInService(prefixed);
    await grant(prefixed, "k");
    expect(await redisServer.cli("EXISTS", "app:ql:{:k}:l", "app:ql:{:k}:f", "app:ql:meta")).toBe(3);
    const same = session(redis(client(redisServer, { keyPrefix: "app:" }), { durable: true }));
    expect((await acquire(same, "k", { owner: BOB })).kind).toBe("held");
    expect(await prefixed.list({ prefix: "", cursor: undefined, pageSize: 100 })).toMatchObject({
      keys: ["k"],
    });
  });

  test("may have type mapping, a cache and protocol 3", async ({ server, session }) => {
    const { port } = await server({ appendOnly: "always" });
    const odd = createClient({
      socket: { port },
      RESP: 3,
      pingInterval: 10,
      clientSideCache: { ttl: 0, maxEntries: 0 },
      commandOptions: { typeMapping: { 36: Buffer } },
    });
    const opened = session(redis(odd, { durable: true }));
    await putInService(opened);
    await grant(opened, "k");
    expect(await opened.inspect("k")).toMatchObject({ lock: { owner: ALICE } });
    expect((await opened.checkHealth()).findings).toContainEqual({
      level: "good",
      topic: "durability",
      text: "durable: appendfsync always",
    });
  });

  test("is refused twice in one locker", async ({ server }) => {
    const own = createClient({ socket: { port: (await server()).port } });
    const backends = [redis(own, { name: "a" }), redis(own, { name: "b" })];
    expect(() => createLocker({ backends })).toThrow(SameBackendError);
  });

  test("names its server by host, port and database", () => {
    expect(redis(createClient()).name).toBe("redis:localhost:6379");
    expect(redis(createClient({ url: "redis://u:p@db.internal:7000/3" })).name).toBe(
      "redis:db.internal:7000/3",
    );
    expect(redis(createClient5({ url: "redis://db.internal:7000" })).name).toBe("redis:db.internal:7000");
    expect(redis(createClient({ socket: { path: "/run/redis.sock", tls: false } })).name).toBe(
      "redis:/run/redis.sock",
    );
    const texts = { socket: { host: "db.internal", port: "7000" as never }, database: "3" as never };
    expect(redis(createClient(texts)).name).toBe("redis:db.internal:7000/3");
  });

  test("of a Cluster, a Sentinel group or a pool is refused", () => {
    const rootNodes = [{ url: "redis://127.0.0.1:1" }];
    const sentinel = { name: "s", sentinelRootNodes: [{ host: "127.0.0.1", port: 1 }] };
    for (const client of [
      createCluster({ rootNodes }),
      createCluster5({ rootNodes }),
      createSentinel(sentinel),
      createClientPool(),
    ] as const) {
      const make = (): Backend => redis(client as unknown as NodeRedisLike);
      expect(make).toThrow(InvalidOptionError);
      expect(make).toThrow("createClient()");
    }
    expect(() => redis(createClient({ keyPrefix: Buffer.from("x") }))).toThrow(/whose keyPrefix is a string/);
  });
});

/** The ids of the connections of clients, without the one that asks. */
async function ids(server: RunningRedis): Promise<readonly string[]> {
  const list = String(await server.cli("CLIENT", "LIST", "TYPE", "NORMAL"));
  return list
    .trim()
    .split("\n")
    .filter((line) => !line.includes("cmd=client|list"))
    .map((line) => line.split(" ", 1)[0] ?? "");
}
