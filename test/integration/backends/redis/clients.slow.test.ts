/**
 * Clients as users pass them: with any settings, closed, of a Sentinel group or a Cluster, and of the same
 * server twice.
 */
import { raise } from "../../../../src/testing/conformance/stage.js";
import { fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { Duplex } from "node:stream";
import { Cluster, Redis } from "ioredis";
import { expect, vi } from "vitest";
import { createClient } from "redis";
import { Redis as Redis54 } from "ioredis-5.4";
import { redis, type RedisLike } from "../../../../src/backends/redis.js";
import { loadConfig } from "../../../../src/config/index.js";
import { BackendError, NoQuorumError, SameBackendError } from "../../../../src/core/errors/errors.js";
import type { LockerOptions } from "../../../../src/core/options/locker.js";
import { replyError } from "../../../../src/backends/redis/faults.js";
import { initServers } from "../../../support/init-servers.js";
import { freePort } from "../../../support/servers/free-port.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startCluster, startSentinel, type RunningRedis } from "../../../support/servers/redis-server.js";
import {
  acquire,
  ALICE,
  BOB,
  checkFault,
  DEPLOYMENT,
  eventually,
  expectFault,
  grant,
  IN_TIME_MS,
  putInService,
  test,
  timed,
} from "../../../support/kit.js";

const SHORT: Omit<LockerOptions, "backends"> = {
  ttlMs: 1_500,
  maxValidityMs: 2_000,
  clockSkewMs: 500,
  waitMs: 2_000,
};

await describeWithServer("redis-7", "a client of the user's own", () => {
  test("with stock settings stays as it is, and all lockers share one duplicate", async ({
    servers,
    client,
    locker,
  }) => {
    const three = await servers(3);
    await initServers(three, SHORT);
    const clients = three.map((server) => client(server));
    const [own] = clients;
    const [redisServer] = three;
    if (own === undefined || redisServer === undefined) throw new Error("no server");
    await Promise.all(clients.map((each) => each.ping()));
    const optionsBefore = { ...own.options };
    const listeners = (): number[] => ["ready", "close", "end"].map((event) => own.listenerCount(event));
    const listenersBefore = listeners();
    const [first, second] = [0, 1].map(() =>
      locker({ ...SHORT, backends: clients.map((each) => redis(each)) }),
    );
    for (const each of [first, second]) await (await each?.acquire("k"))?.release();
    expect(await connections(redisServer), "the user's, and one of the adapter's").toBe(2);
    expect(own.options).toEqual(optionsBefore);
    expect(listeners()).toEqual(listenersBefore);
    await first?.close();
    expect(await connections(redisServer), "still in use").toBe(2);
    await (await second?.acquire("k"))?.release();
    await second?.close();
    await eventually("the duplicate is closed", async () => (await connections(redisServer)) === 1);
    expect(await own.ping()).toBe("PONG");
    const third = locker({ ...SHORT, backends: clients.map((each) => redis(each)) });
    await (await third.acquire("k")).release();
  });

  test("without a server gives the reason in the first error", async ({ client, session }) => {
    const opened = session(redis(client({ port: await freePort() })));
    await expectFault(acquire(opened, "k"), "BACKEND_NOT_CONNECTED", /not connected: connect ECONNREFUSED/);
    await new Promise((resolve) => setTimeout(resolve, 10));
    await expectFault(acquire(opened, "k"), "BACKEND_NOT_CONNECTED", /not connected: connect ECONNREFUSED/);
  });

  test("with lazyConnect stays unconnected", async ({ server, client, session }) => {
    const own = client(await server(), { lazyConnect: true });
    expect((await session(redis(own)).status()).kind).toBe("blank");
    expect(own.status).toBe("wait");
  });

  test("may use a Unix socket", async ({ server, inService }) => {
    const path = `${tmpdir()}/quorum-lock-${process.pid}.sock`;
    await server({ args: ["--unixsocket", path] });
    await grant(await inService({ port: 1 }, { client: { path } }), "k");
  });

  test("may have its own connector, whose socket the adapter closes", async ({ server, inService }) => {
    const { port } = await server();
    let socket: Socket | undefined;
    class Connector {
      connect = async () => (socket = connect(port, "127.0.0.1"));
      disconnect = () => undefined;
    }
    const opened = await inService(
      { port: 1 },
      { client: { Connector: Connector as never, lazyConnect: true } },
    );
    await opened.close();
    expect(socket?.destroyed).toBe(true);
  });

  test("may have a connector whose stream is a tunnel, not a socket", async ({ server, inService }) => {
    const { port } = await server();
    class Connector {
      async connect() {
        const socket = connect(port, "127.0.0.1");
        const tunnel = Duplex.from({ readable: socket, writable: socket });
        return Object.assign(tunnel, { setNoDelay: () => tunnel, setKeepAlive: () => tunnel });
      }
      disconnect = () => undefined;
    }
    await grant(
      await inService({ port: 1 }, { client: { Connector: Connector as never, lazyConnect: true } }),
      "k",
    );
  });

  test("that can't connect gives the reason, whatever form it has", async ({
    server,
    client,
    session,
    after,
  }) => {
    const { port } = await server();
    const credentialsProvider = {
      type: "async-credentials-provider",
      credentials: () => Promise.reject("no vault"),
    } as const;
    const ping = vi.spyOn(Redis54.prototype, "call").mockRejectedValue(new Error("no pong"));
    after(() => ping.mockRestore());
    for (const [own, words] of [
      [client({ port: 99_999 }, { lazyConnect: true }), /Port should be/],
      [createClient({ socket: { port }, credentialsProvider }), /no vault/],
      [new Redis54({ port, lazyConnect: true }), /no pong/],
    ] as const) {
      await expectFault(session(redis(own)).status(), "BACKEND_NOT_CONNECTED", words);
    }
  });

  test("of ioredis 5.4 needs no permission for PING", async ({ server, session }) => {
    const running = await server();
    await running.cli("ACL", "SETUSER", "default", "-ping");
    await putInService(session(redis(new Redis54({ port: running.port, lazyConnect: true }))));
  });

  test("that can't subscribe offers no wake-ups", async ({ client }) => {
    const own = Object.assign(client({ port: 1 }, { lazyConnect: true }), { subscribe: undefined });
    const store = redis(own).open(DEPLOYMENT);
    await store.close();
    expect(store.wakeUps).toBeUndefined();
  });

  test("only passes on real wake-ups", async ({ server, inService }) => {
    const running = await server();
    const opened = await inService(running, { client: { lazyConnect: true } });
    const listener = vi.fn();
    opened.watch?.(listener);
    const channel = async (): Promise<string> => String(await running.cli("PUBSUB", "CHANNELS"));
    await eventually("it has subscribed", async () => (await channel()) !== "");
    for (const message of ["foreign", "7 0"])
      expect(await running.cli("PUBLISH", await channel(), message)).toBe(1);

    await eventually("the wake-up", async () => listener.mock.calls.length > 0);
    expect(listener.mock.calls).toEqual([["7", 0]]);
  });

  test("is rejected if it is not a Redis client", () => {
    const wrong = [undefined, null, {}, "redis://127.0.0.1", { evalsha: () => undefined }];
    for (const each of wrong) {
      expect(() => redis(each as unknown as RedisLike)).toThrow(
        /option redis\(client\) must be an ioredis client/,
      );
    }
  });
});

await describeWithServer("redis-7", "a process with a locker", () => {
  for (const how of ["reachable", "unreachable"]) {
    test(`ends by itself after close() (${how})`, async ({ servers }) => {
      const three = await servers(3);
      await initServers(three);
      if (how === "unreachable") await Promise.all(three.map((server) => server.kill()));
      const script = fileURLToPath(new URL("close-process.mjs", import.meta.url));
      const child = fork(script, [how, ...three.map(({ port }) => String(port))], {
        stdio: ["ignore", "pipe", "pipe", "ipc"],
      });
      let said = "";
      for (const stream of [child.stdout, child.stderr])
        stream?.on("data", (bytes: Buffer) => (said += bytes.toString()));
      child.disconnect();
      const { ms, value } = await timed(new Promise((resolve) => child.on("exit", resolve)));
      // Before that, it may say what its first lock waits for.
      expect([value, said.trim().split("\n").at(-1)]).toEqual([
        0,
        how === "unreachable" ? "NO_QUORUM, closed" : "token, closed",
      ]);
      // A default ioredis client that has lost its server waits for two seconds, regardless of the locker.
      expect(ms).toBeLessThan(IN_TIME_MS);
    });
  }
});

await describeWithServer("redis-7", "the same server twice", () => {
  const ways: Record<string, (server: RunningRedis) => [Redis, Redis, string?]> = {
    "by two names of the host": (server) => [
      at(server, { host: "127.0.0.1" }),
      at(server, { host: "localhost" }),
    ],
    "with two prefixes": (server) => [at(server, {}), at(server, {}), "other"],
    "with two databases": (server) => [at(server, { db: 0 }), at(server, { db: 1 })],
    "with two key prefixes": (server) => [at(server, { keyPrefix: "a:" }), at(server, { keyPrefix: "b:" })],
  };
  for (const [how, make] of Object.entries(ways)) {
    test(`is refused if it is reached ${how}`, async ({ servers, locker, after }) => {
      const [twice, once] = await servers(2);
      if (twice === undefined || once === undefined) throw new Error("no server");
      const [first, second, prefix = "ql"] = make(twice);
      const third = at(once, {});
      for (const each of [first, second, third]) after(() => each.disconnect());
      const backends = [
        redis(first, { name: "first" }),
        redis(second, { name: "second", prefix }),
        redis(third, { name: "third" }),
      ];
      const one = locker({ ...SHORT, backends });
      const { error } = await timed(one.acquire("k"));
      expect(error).toBeInstanceOf(SameBackendError);
      expect((error as SameBackendError).message).toMatch(/first and second are the same server/);
      // Whatever was granted before both had answered is given back.
      await eventually(
        "nothing is held",
        async () => ((await twice.cli("KEYS", "*:l")) as unknown[]).length === 0,
      );
    });
  }
});

await describeWithServer("redis-7", "a Sentinel group", () => {
  test.concurrent("grants locks, and is quarantined after a failover", async ({ session, after }) => {
    const group = await startSentinel();
    after(() => group.stop());
    const own = new Redis({
      sentinels: [{ host: "127.0.0.1", port: group.sentinel.port }],
      name: group.masterName,
    });
    own.on("error", () => undefined);
    after(() => own.disconnect());
    const backend = redis(own);
    expect(backend.name).toBe(`redis:sentinel:${group.masterName}`);
    const opened = session(backend);
    await putInService(opened);
    const before = await opened.status();
    const fence = await grant(opened, "k");
    await eventually(
      "the replica has the lock",
      async () => (await group.replica.cli("EXISTS", "ql:{:k}:l")) === 1,
    );

    // While it fails over, requests fail in time, and none hangs.
    const outcomes: string[] = [];
    let promoted = false;
    await group.master.kill();
    const from = performance.now();
    while (!promoted && performance.now() - from < 15_000) {
      const { ms, error, value } = await timed(opened.status());
      expect(ms).toBeLessThan(IN_TIME_MS);
      outcomes.push(error instanceof BackendError ? error.code : (value?.kind ?? "?"));
      promoted = error === undefined;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    expect(outcomes.at(-1)).toBe("quarantined");
    const after_ = await opened.status();
    expect(after_).toMatchObject({ kind: "quarantined" });
    expect(after_.identity.serverId).not.toBe(before.identity.serverId);
    expect((await acquire(opened, "k2")).kind).toBe("quarantined");
    expect((await opened.inspect("k")).counter, "the counter came along").toBe(fence);
  });
});

await describeWithServer("redis-7", "a Cluster", () => {
  test.concurrent("is refused unless it is durable or the restart guard is off", async ({
    locker,
    after,
  }) => {
    const own = new Cluster([{ host: "127.0.0.1", port: 1 }], { lazyConnect: true });
    after(() => own.disconnect());
    const { error } = await timed((async () => locker({ ...SHORT, backends: [redis(own)] }))());
    checkFault(error, "BACKEND_UNSUPPORTED", /Use independent servers instead.*docs\/backends\/redis\.md/);
  });

  test.concurrent("applies the keyPrefix of a URL as its client does", async ({ session, locker, after }) => {
    const cluster = await startCluster({ nodes: 3, appendOnly: "always" });
    after(() => cluster.stop());
    const port = cluster.nodes[0]?.port ?? 0;
    const own = new Cluster([{ host: "127.0.0.1", port }], { keyPrefix: "shop:", lazyConnect: true });
    after(() => own.disconnect());
    const url = `redis+cluster://127.0.0.1:${port}?durable=true&keyPrefix=shop:`;
    const { options, close } = await loadConfig({ file: false, env: {}, backends: [url] });
    after(close);

    await grant(session(redis(own, { durable: true })), "k");
    const command = session(options.backends[0] ?? expect.fail("no backend"));
    expect((await acquire(command, "k", { owner: BOB })).kind).toBe("held");

    // These keys are in different slots, so they can't share a script.
    const page = locker(options);
    expect(await Promise.all(["k", "a", "b"].map((key) => page.isLocked(key)))).toEqual([true, false, false]);
  });

  test.concurrent("keeps all keys of a lock in one slot, also for odd keys", async ({ session, after }) => {
    const cluster = await startCluster({ nodes: 3, appendOnly: "always" });
    after(() => cluster.stop());
    const [node] = cluster.nodes;
    const own = new Cluster([{ host: "127.0.0.1", port: node?.port ?? 0 }]);
    own.on("error", () => undefined);
    after(() => own.disconnect());
    const opened = session(redis(own, { durable: true }));
    expect((await opened.status()).kind).toBe("in-service");
    const keys = [
      "}",
      "{",
      "}{",
      "{}",
      "{a}b",
      "a}:l",
      "a",
      ...Array.from({ length: 30 }, (_, i) => `key-${i}`),
    ];
    for (const key of keys) {
      const fence = await grant(opened, key);
      expect((await acquire(opened, key, { owner: BOB })).kind, key).toBe("held");
      expect((await opened.inspect(key)).lock).toMatchObject({ owner: ALICE, fence });
      const extend = { key, owner: ALICE, ttlMs: 15_000, token: fence, mayHeal: false };
      expect((await opened.extend(extend)).kind).toBe("extended");
      expect(await raise(opened, { key, owner: ALICE, fence, token: fence + 1n })).toBe("raised");
    }
    const perNode = await Promise.all(cluster.nodes.map(async (each) => Number(await each.cli("DBSIZE"))));
    expect(Math.min(...perNode), "all three are used").toBeGreaterThan(0);
    expect(
      perNode.reduce((sum, each) => sum + each),
      "no metadata record",
    ).toBe(2 * keys.length);
    for (const key of keys) expect(await opened.release(key, ALICE)).toBe("released");
    for (const each of cluster.nodes) await each.cli("SCRIPT", "FLUSH");
    for (const key of keys) await grant(opened, key);
  });

  test.concurrent("works with its own lookup and without node ids, and reconnects when a node wants a login", async ({
    session,
    after,
  }) => {
    const cluster = await startCluster();
    after(() => cluster.stop());
    const own = new Cluster([{ host: "cluster.invalid", port: cluster.nodes[0]?.port }], {
      dnsLookup: (_, done) => done(null, "127.0.0.1"),
      lazyConnect: true,
    });
    const duplicate = vi.spyOn(own, "duplicate");
    const opened = session(redis(own, { durable: true }));
    const first = duplicate.mock.results[0]?.value as Cluster;
    vi.spyOn(first, "call").mockResolvedValue(null);

    const { identity } = await opened.status();
    expect(identity.serverId).toBe("cluster-unknown");
    await expectFault(opened.quarantine(), "BACKEND_UNSUPPORTED", /stores no metadata record/);
    expect((await opened.checkHealth()).server).toMatch(/^Redis 7/);
    await expectFault(opened.list({ prefix: "", cursor: undefined, pageSize: 1 }), "BACKEND_UNSUPPORTED");

    await new Promise((resolve) => first.refreshSlotsCache(resolve));
    vi.spyOn(first, "evalsha").mockRejectedValue(replyError("NOAUTH Authentication required."));
    await expectFault(opened.status(), "BACKEND_AUTH");
    await eventually("a new connection", () => opened.status());
  });
});

await describeWithServer("redis-7", "close()", () => {
  test("ends in time while a server hangs, and leaves no connection", async ({ servers, client, locker }) => {
    const three = await servers(3);
    await initServers(three, SHORT);
    const one = locker({ ...SHORT, backends: three.map((server) => redis(client(server))) });
    await (await one.acquire("k")).release();
    await three[0]?.freeze();
    const { error } = await timed(one.acquire("k2", { waitMs: 0 }).then((lease) => lease.release()));
    expect(error === undefined || error instanceof NoQuorumError).toBe(true);
    const { ms } = await timed(one.close());
    expect(ms).toBeLessThan(IN_TIME_MS);
    await three[0]?.thaw();
    for (const each of three) await eventually("closed", async () => (await connections(each)) === 1);
  });
});

function at(server: RunningRedis, options: object): Redis {
  const client = new Redis({ host: "127.0.0.1", port: server.port, ...options });
  client.on("error", () => undefined);
  return client;
}

/** Connections of clients, without the one that asks. */
async function connections(server: RunningRedis): Promise<number> {
  const list = String(await server.cli("CLIENT", "LIST", "TYPE", "NORMAL"));
  return list.trim().split("\n").length - 1;
}
