import { inspect } from "node:util";
import { Cluster, Redis } from "ioredis";
import { Redis as Ioredis5 } from "ioredis-5";
import { Redis as Ioredis54 } from "ioredis-5.4";
import { createClient, createCluster, RESP_TYPES } from "redis";
import { createClient as createClient5 } from "redis-5";
import { afterAll, beforeAll, describe, expect, onTestFinished } from "vitest";
import { StaleTokenError } from "../../../src/core/errors/errors.js";
import { redisGuard, redisMarkKey, type LeaseLike, type RedisGuardClient } from "../../../src/guard/redis.js";
import { loseLease } from "../../../src/testing/index.js";
import { figure, test } from "../../tools/kit.js";
import { describeWithServer, describeWithServers } from "../../tools/servers/needs.js";
import {
  startCluster,
  startRedis,
  type RunningCluster,
  type RunningRedis,
} from "../../tools/servers/redis-server.js";
import { startTcpProxy } from "../../tools/servers/tcp-proxy.js";
import { expectEndedLeaseRefused, watchedLocker } from "./ended-lease.js";
import { expectEveryKeyGuarded } from "./every-key.js";
import { testLostReply } from "./lost-reply.js";
import { HOLDER_COUNT, ODD_KEYS, planOf, runHolders, type Resource, type Write } from "./holders.js";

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

const WRITES_PER_HOLDER = { "redis-7": 3_000, "redis-6": 1_000, "valkey-8": 10_000 };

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

  test("every method refuses a lease that has ended", async () => {
    const kv = redisGuard(client);
    await expectEndedLeaseRefused((lease) => kv.get(lease, "ended"));
    await expectEndedLeaseRefused((lease) => kv.fenceReads(lease));
    await expectEndedLeaseRefused((lease) => kv.set(lease, "ended", 1));
    await expectEndedLeaseRefused((lease) => kv.eval(lease, "return 1"));
  });

  test("a lease that ends between the two requests of a write leaves nothing in Redis", async () => {
    const lease = await watchedLocker().locker.acquire("halfway");
    const losing = {
      evalsha: () => Promise.reject(new Error("NOSCRIPT")),
      eval: (lua: string, keys: number, ...args: string[]) =>
        client.eval(lua, keys, ...args).finally(() => loseLease(lease)),
    };
    await expect(redisGuard(losing).set(lease, "halfway", 1)).rejects.toMatchObject({ code: "ROLLED_BACK" });
    expect(await client.keys("*halfway*")).toEqual([]);
  });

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

  const stale = async (lease: LeaseLike): Promise<unknown> =>
    redisGuard(client)
      .set(lease, "data", "stale")
      .then(
        () => undefined,
        (error: unknown) => error,
      );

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

  test("refuses a stale token without changing the value, and accepts an equal one", async () => {
    await redisGuard(client).set({ key: "k", token: 34 }, "data", "b");
    const error = await stale({ key: "k", token: 33 });
    expect(error).toBeInstanceOf(StaleTokenError);
    expect(error).toMatchObject({ key: "k", token: 33, highest: 34 });
    expect(await client.get("data")).toBe("b");
    await redisGuard(client).set({ key: "k", token: 34 }, "data", Buffer.from([0, 255]), {
      expireMs: 5000,
    });
    expect(await client.getBuffer("data")).toEqual(Buffer.from([0, 255]));
    expect(await client.pttl("data")).toBeGreaterThan(4000);
    await redisGuard(client).set({ key: "k", token: 35 }, "data", 5);
    expect(await client.get("data")).toBe("5");
    expect(await client.pttl("data")).toBe(-1);
  });

  test("keeps a mark forever, or for retentionMs after the last call", async () => {
    await redisGuard(client).set({ key: "lives", token: 1 }, "data", "v");
    expect(await client.pttl(redisMarkKey("lives"))).toBe(-1);
    await redisGuard(client, { retentionMs: 5_000 }).set({ key: "lives", token: 1 }, "data", "v");
    expect(await client.pttl(redisMarkKey("lives"))).toBeLessThanOrEqual(5_000);
    await redisGuard(client, { retentionMs: 5_000 }).get({ key: "read", token: 1 }, "data");
    expect(await client.pttl(redisMarkKey("read"))).toBeLessThanOrEqual(5_000);
    await redisGuard(client, { retentionMs: 60_000 }).fenceReads({ key: "lives", token: 2 });
    expect(await client.pttl(redisMarkKey("lives"))).toBeLessThanOrEqual(60_000);
    expect(await client.get(redisMarkKey("lives"))).toBe("2");
    await redisGuard(client).get({ key: "lives", token: 2 }, "data");
    expect(await client.pttl(redisMarkKey("lives"))).toBe(-1);
  });

  test("a write leaves nothing but its mark behind, even if it is rejected", async () => {
    await redisGuard(client).set({ key: "tidy", token: 34 }, "data", "v");
    await stale({ key: "tidy", token: 33 });
    expect(await client.keys("*tidy*")).toEqual([redisMarkKey("tidy")]);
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

  test("a read, and a write that was never sent, are known to have written nothing", async () => {
    const closed = client.duplicate();
    await closed.quit();
    const lease = { key: "unsent", token: 1 };
    const rolledBack = { code: "ROLLED_BACK", key: "unsent" };
    await expect(redisGuard(closed).get(lease, "data")).rejects.toMatchObject(rolledBack);
    await expect(redisGuard(closed).set(lease, "data", "v")).rejects.toMatchObject(rolledBack);
  });

  test("a later write removes the nonce of one that never arrived", async () => {
    await client.zadd(`${redisMarkKey("littered")}:nonces`, Date.now() - 2 * 86_400_000, "old");
    await redisGuard(client).set({ key: "littered", token: 1 }, "data", "v");
    expect(await client.keys("*littered*")).toEqual([redisMarkKey("littered")]);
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

  test("a guarded script gets its own KEYS and ARGV, and its result is returned", async () => {
    const echo = "return {#KEYS, #ARGV, KEYS[1] or '', KEYS[#KEYS] or '', ARGV[#ARGV] or ''}";
    const lease = { key: "echo", token: 1 };
    expect(await redisGuard(client).eval(lease, echo)).toEqual([0, 0, "", "", ""]);
    const many = Array.from({ length: 9000 }, (_, i) => `a${i}`);
    expect(await redisGuard(client).eval(lease, echo, { keys: ["x", "y"], args: many })).toEqual([
      2,
      9000,
      "x",
      "y",
      "a8999",
    ]);
    expect(await redisGuard(client).eval(lease, "return nil")).toBe(null);
    await expect(redisGuard(client).eval(lease, "return redis.error_reply('MINE no')")).rejects.toThrow(
      "MINE no",
    );
    await expect(redisGuard(client).eval(lease, "\n\nerror('here')")).rejects.toThrow(/user_script:3: here/);
    // Script flags came with Redis 7.
    if (name !== "redis-6")
      expect(await redisGuard(client).eval(lease, "#!lua flags=allow-oom\nreturn 7")).toBe(7);
  });

  test("a server's error doesn't show the script's arguments", async () => {
    const failing = "return {err = 'MINE no'}";
    const shown = await redisGuard(client)
      .eval({ key: "secret", token: 1 }, failing, { args: ["s3cret"] })
      .catch(inspect);
    expect(shown).toContain("MINE no");
    expect(shown).not.toContain("s3cret");
  });

  test("a stale script does not run at all", async () => {
    const count = "return redis.call('INCR', KEYS[1])";
    expect(await redisGuard(client).eval({ key: "runs", token: 34 }, count, { keys: ["count"] })).toBe(1);
    await expect(
      redisGuard(client).eval({ key: "runs", token: 33 }, count, { keys: ["count"] }),
    ).rejects.toThrow(StaleTokenError);
    expect(await client.get("count")).toBe("1");
  });

  test("works after the script cache of the server was flushed", async () => {
    await redisGuard(client).set({ key: "flush", token: 1 }, "data", "1");
    await client.script("FLUSH");
    await redisGuard(client).set({ key: "flush", token: 1 }, "data", "2");
    expect(await client.get("data")).toBe("2");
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

  test("all keys are stored exactly", async () => {
    for (const [i, key] of ODD_KEYS.entries()) {
      await redisGuard(client).set({ key, token: 1000 - i }, `data of ${key}`, key);
    }
    for (const [i, key] of ODD_KEYS.entries()) {
      expect(await client.get(`data of ${key}`)).toBe(key);
      expect(await client.get(redisMarkKey(key))).toBe(String(1000 - i));
      expect(await stale({ key, token: 999 - i })).toMatchObject({ code: "STALE_TOKEN", key });
    }
    expect(new Set(ODD_KEYS.map(redisMarkKey)).size).toBe(ODD_KEYS.length);
    expect(await stale({ key: "x".repeat(513), token: 1 })).toMatchObject({ code: "INVALID_KEY" });
  });

  test("tokens up to 2^63 - 1 are exact and compared as numbers", async () => {
    for (const token of [9, 10, 99, 100, 1e15, 1e15 + 1, 2 ** 53 - 3, 2 ** 53 - 2]) {
      await redisGuard(client).set({ key: "large", token }, "data", "v");
      expect(await stale({ key: "large", token: token - 1 })).toMatchObject({
        code: "STALE_TOKEN",
        highest: token,
      });
    }
    for (const token of [-1, 2 ** 53, 1.5, "9007199254740993"]) {
      expect(await stale({ key: "large", token: token as number })).toMatchObject({
        code: "INVALID_OPTION",
      });
    }
  });

  test("a malformed mark is refused with its own error", async () => {
    await client.set(redisMarkKey("broken"), "34abc");
    expect(await stale({ key: "broken", token: 35 })).toMatchObject({ code: "MARK_CORRUPT" });
    await client.del(redisMarkKey("broken"));
    await client.lpush(redisMarkKey("broken"), "34");
    expect(String(await stale({ key: "broken", token: 35 }))).toContain("WRONGTYPE");
  });

  test("invalid options are refused", async () => {
    const lease = { key: "k", token: 99 };
    const kv = redisGuard(client);
    const calls: [() => unknown, RegExp][] = [
      [() => kv.set(lease, "refused", "v", { expireMs: 0 }), /expireMs/],
      [() => kv.set(lease, "refused", "v", { expiresMs: 5 } as never), /unknown option "expiresMs"/],
      // The value would never expire.
      [() => kv.set(lease, "refused", "v", 5_000 as never), /options must be an object/],
      [() => kv.set(lease, "refused", undefined as never), /value/],
      [() => kv.set({ tokens: new Map([["k", 99]]) } as never, "refused", "v"), /in one eval/],
      [() => kv.get(lease, undefined as never), /key/],
      [() => kv.eval(lease, "return 1", { arguments: [] } as never), /unknown option "arguments"/],
      [() => kv.eval(lease, "return 1", { keys: "refused" } as never), /keys.*an array/],
      [() => kv.eval(lease, 5 as never), /text of a script/],
      [() => redisGuard(server.url as never), /an ioredis client/],
      [() => redisGuard(createClient().legacy() as never), /returns promises/],
      [() => redisGuard(client, { retentionMs: 0 }), /retentionMs/],
      [() => redisGuard(client, { retentionMs: Infinity }), /retentionMs/],
    ];
    for (const [call, words] of calls)
      await expect(async () => call()).rejects.toMatchObject({
        code: "INVALID_OPTION",
        message: expect.stringMatching(words),
      });
    expect(await client.get("refused")).toBe(null);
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
