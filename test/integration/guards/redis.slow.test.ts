import { Cluster, Redis } from "ioredis";
import { Redis as Ioredis5 } from "ioredis-5";
import { Redis as Ioredis54 } from "ioredis-5.4";
import { createClient, createCluster, RESP_TYPES } from "redis";
import { createClient as createClient5 } from "redis-5";
import { afterAll, beforeAll, describe, expect, onTestFinished } from "vitest";
import { StaleTokenError } from "../../../src/core/errors/errors.js";
import { redisGuard, redisMarkKey, type LeaseLike, type RedisGuardClient } from "../../../src/guard/redis.js";
import { figure, test } from "../../support/kit.js";
import { describeWithServer, describeWithServers } from "../../support/servers/needs.js";
import {
  startCluster,
  startRedis,
  type RunningCluster,
  type RunningRedis,
} from "../../support/servers/redis-server.js";
import { startTcpProxy } from "../../support/servers/tcp-proxy.js";
import { expectEveryKeyGuarded } from "./every-key.js";
import { testLostReply } from "./lost-reply.js";
import { HOLDER_COUNT, planOf, runHolders, type Resource, type Write } from "./holders.js";
import { testRedisGuard } from "./redis.cases.js";

/** SET with a log of the writes, in one script. */
const WRITE = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('RPUSH', KEYS[2], ARGV[1])";

type Connected = RedisGuardClient & {
  disconnect(): unknown;
  on(event: "error", listener: () => void): unknown;
};

/** Every client that can take a lock, with the settings that change how it sends keys or returns replies. */
const CLIENTS: Readonly<Record<string, (url: string) => Connected | Promise<Connected>>> = {
  "ioredis 6": (url) => new Redis(url),
  "ioredis 6 without resending": (url) => new Redis(url, { autoResendUnfulfilledCommands: false }),
  "ioredis 5": (url) => new Ioredis5(url, { enableAutoPipelining: true }),
  "ioredis 5.4": (url) => new Ioredis54(url),
  "node-redis 6": (url) => createClient({ url }).connect(),
  "node-redis 5": (url) => createClient5({ url }).connect(),
  "node-redis 6 with buffers": async (url) =>
    (await createClient({ url }).connect()).withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer }),
};

const WRITES_PER_HOLDER = { "redis-7": 500, "redis-6": 1_000, "valkey-8": 10_000 };

await describeWithServers(["redis-7", "redis-6", "valkey-8"], "guards in Redis", (name) => {
  let server: RunningRedis;
  let client: Redis;
  beforeAll(async () => {
    server = await startRedis({ server: name });
    client = new Redis({ host: "127.0.0.1", port: server.port });
    client.on("error", () => undefined);
  });
  afterAll(async () => {
    client?.disconnect();
    await server?.stop();
  });

  // `npm test` runs these on Redis 7.
  if (name !== "redis-7") testRedisGuard(name, () => server);

  /** `pause` runs between the two steps of a guard that is not atomic. */
  type Guarded = (
    on: Redis,
    lease: LeaseLike,
    rest: { readonly keys: readonly [string, string]; readonly pause: () => Promise<void> },
  ) => Promise<unknown>;
  const script = WRITE;
  const properly: Guarded = async (on, lease, { keys, pause }) => {
    await pause();
    return redisGuard(on).eval(lease, script, { keys, args: [lease.token.toString()] });
  };

  function resource(id: string, close: (client: Redis) => void, write: Guarded = properly): Resource {
    const keys = [`data ${id}`, `history ${id}`] as const;
    const writers: Write[] = Array.from({ length: HOLDER_COUNT }, () => {
      const own = new Redis({ host: "127.0.0.1", port: server.port });
      close(own);
      return async (lease, pauseAt) => {
        await pauseAt("before-guard");
        const pause = async (): Promise<void> => {
          await pauseAt("before-write");
          await pauseAt("before-commit");
        };
        await write(own, lease, { keys, pause });
      };
    });
    return { writers, history: async () => (await client.lrange(keys[1], 0, -1)).map(Number) };
  }

  test("no stale holder writes and no current holder is refused, with eight holders and fifty pauses", async ({
    after,
  }) => {
    const plan = planOf("holders", WRITES_PER_HOLDER[name]);
    const verdict = await runHolders(
      resource("holders", (own) => after(() => own.disconnect())),
      plan,
    );
    figure(`redisGuard ${name}`, `${JSON.stringify(verdict)}, seed ${plan.seed}`);
    expect(verdict.violations, `seed ${plan.seed}`).toEqual([]);
    expect(verdict.refused).toBeGreaterThan(50);
  }, 900_000);

  describe.each(Object.entries(CLIENTS))("with %s", (key, connect) => {
    testLostReply(async () => {
      const proxy = await startTcpProxy({ targetPort: server.port });
      onTestFinished(() => proxy.close());
      const proxied = await connect(`redis://127.0.0.1:${proxy.port}`);
      proxied.on("error", () => undefined);
      onTestFinished(async () => void (await proxied.disconnect()));
      return { direct: client, proxied, proxies: [proxy] };
    });

    test("a script for several keys runs only if every token is valid", async ({ after }) => {
      const own = await connect(server.url);
      after(() => own.disconnect());
      const keys = ["a", "b", "c"].map((name) => `${key} ${name}`);
      const [a = "", b = "", c = ""] = keys;
      const leaseOf = (...tokens: number[]) => ({
        tokens: new Map(keys.map((each, i) => [each, tokens[i] ?? 0])),
      });
      const setAll = "for _, each in ipairs(KEYS) do redis.call('SET', each, ARGV[1]) end return #ARGV";
      const state = (): Promise<unknown> => client.mget([...keys, ...keys.map(redisMarkKey)]);

      expect(await redisGuard(own).eval(leaseOf(30, 20, 10), setAll, { keys, args: ["new"] })).toBe(1);
      await expect(
        redisGuard(own).eval(leaseOf(31, 19, 11), setAll, { keys, args: ["stale"] }),
      ).rejects.toMatchObject({
        code: "STALE_TOKEN",
        key: b,
        token: 19,
        highest: 20,
      });
      expect(await state()).toEqual(["new", "new", "new", "30", "20", "10"]);

      expect(await redisGuard(own).get(leaseOf(32, 22, 12), a)).toBe("new");
      expect(await state()).toEqual(["new", "new", "new", "32", "22", "12"]);
      await client.set(redisMarkKey(c), "north");
      await expect(redisGuard(own).eval(leaseOf(32, 22, 12), setAll)).rejects.toMatchObject({
        code: "MARK_CORRUPT",
        key: c,
      });
    });

    test("checks every key of a lease on five", async ({ after }) => {
      const own = await connect(server.url);
      after(() => own.disconnect());
      const kv = redisGuard(own);
      await expectEveryKeyGuarded((lease) => kv.eval(lease, "return 1"));
      await expectEveryKeyGuarded((lease) => kv.get(lease, key));
      await expectEveryKeyGuarded((lease) => kv.fenceReads(lease));
    });

    test("an older holder is rejected as soon as a newer one has read", async ({ after }) => {
      const own = await connect(server.url);
      after(() => own.disconnect());
      const [older, newer] = [
        { key, token: 2 ** 53 - 3 },
        { key, token: 2 ** 53 - 2 },
      ];
      const rejection = { code: "STALE_TOKEN", token: older.token, highest: newer.token };
      await client.script("FLUSH");

      expect(await redisGuard(own).get(older, key)).toBe(null);
      await redisGuard(own).set(older, key, 100);
      expect(await redisGuard(own).get(newer, key)).toBe("100");
      await expect(redisGuard(own).set(older, key, 110)).rejects.toMatchObject(rejection);
      await expect(redisGuard(own).get(older, key)).rejects.toMatchObject(rejection);
      await expect(redisGuard(own).fenceReads(older)).rejects.toMatchObject(rejection);

      await redisGuard(own).set(newer, key, Buffer.from("120"), { expireMs: 60_000 });
      const add = "return redis.call('INCRBY', KEYS[1], ARGV[1])";
      expect(await redisGuard(own).eval(newer, add, { keys: [key], args: [1] })).toBe(121);
      await expect(redisGuard(own).eval(newer, "return {err = 'no funds'}")).rejects.toThrow(/^no funds/);
      await client.set(redisMarkKey(key), "north");
      await expect(redisGuard(own).get(newer, key)).rejects.toMatchObject({ code: "MARK_CORRUPT" });
    });
  });

  test("ioredis and node-redis share their marks under a keyPrefix", async ({ after }) => {
    const ioredis = new Redis(server.url, { keyPrefix: "app:" });
    const nodeRedis = await createClient({ url: server.url, keyPrefix: "app:" }).connect();
    after(() => (ioredis.disconnect(), nodeRedis.destroy()));

    await redisGuard(nodeRedis).set({ key: "k", token: 34 }, "data", "new");
    await expect(redisGuard(ioredis).set({ key: "k", token: 33 }, "data", "old")).rejects.toThrow(
      StaleTokenError,
    );
    expect(await client.get("app:data")).toBe("new");
  });

  /** Runs `between` after a write has stored its nonce. */
  function interrupted(between: () => Promise<unknown>): RedisGuardClient {
    return {
      eval: client.eval.bind(client),
      async evalsha(...args) {
        if (args.includes("data")) await between();
        return client.evalsha(...args);
      },
    };
  }

  test("a write survives the eviction of all volatile keys", async () => {
    const evicting = interrupted(async () => {
      await client.config("SET", "maxmemory-policy", "volatile-lru");
      await client.config("SET", "maxmemory", 1);
      await expect(client.set("more", "")).rejects.toThrow("OOM");
      await client.config("SET", "maxmemory", 0);
    });
    await redisGuard(evicting).set({ key: "evicted", token: 1 }, "data", "survived");
    expect(await client.get("data")).toBe("survived");
  });

  test("a server that can't write says nothing about an earlier delivery", async ({ after }) => {
    after(() => client.replicaof("NO", "ONE"));
    const refusing = interrupted(() => client.replicaof("127.0.0.1", 1));
    const write = () => redisGuard(refusing).set({ key: "refused", token: 1 }, "data", "v");
    await expect(write()).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
    // This time the nonce is refused, so the write is never sent.
    await expect(write()).rejects.toMatchObject({ name: "ReplyError" });
  });

  test("nothing passes through a client that only queues the script, or returns its error", async ({
    after,
  }) => {
    const inMulti = new Redis(server.url);
    after(() => inMulti.disconnect());
    await inMulti.multi({ pipeline: false });
    const returnError = async () => new Error("QLSTALE 1 34");

    for (const own of [inMulti, client.pipeline() as never, { evalsha: returnError, eval: returnError }]) {
      const [lease, rejection] = [
        { key: "queued", token: 33 },
        { code: "INVALID_OPTION", option: "client" },
      ];
      await expect(redisGuard(own).fenceReads(lease)).rejects.toMatchObject(rejection);
      await expect(redisGuard(own).set(lease, "data", "v")).rejects.toMatchObject(rejection);
    }
  });

  test("a client that dies before the answer leaves both mark and write, or neither", async () => {
    for (let i = 1; i <= 20; i++) {
      const own = new Redis({ host: "127.0.0.1", port: server.port, retryStrategy: () => null });
      own.on("error", () => undefined);
      await own.ping();
      const write = redisGuard(own).set({ key: "dies", token: i }, "dying", i);
      if (i % 2 === 0) await new Promise((resolve) => setImmediate(resolve));
      own.disconnect();
      await write.catch(() => undefined);
      expect(await client.get("dying")).toBe(await client.get(redisMarkKey("dies")));
    }
  });
});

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
