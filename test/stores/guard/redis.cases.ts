/** The tests of `redis.test.ts` that `nightly/redis.test.ts` repeats on other servers. */
import { inspect } from "node:util";
import { Redis } from "ioredis";
import { Redis as Ioredis5 } from "ioredis-5";
import { Redis as Ioredis54 } from "ioredis-5.4";
import { createClient, RESP_TYPES } from "redis";
import { createClient as createClient5 } from "redis-5";
import { afterAll, beforeAll, describe, expect, onTestFinished } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { StaleTokenError } from "../../../src/core/errors/errors.js";
import {
  guardRedis,
  guardRedisGet,
  guardRedisScript,
  redisMarkKey,
  redisMarks,
  type GuardedLease,
  type RedisGuardClient,
} from "../../../src/guard/redis.js";
import { figure, test } from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startRedis, type RunningRedis } from "../../tools/servers/redis-server.js";
import { startTcpProxy } from "../../tools/servers/tcp-proxy.js";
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

export async function describeRedisGuards(name: ServerName, { writesPerHolder = 1_000 } = {}): Promise<void> {
  await describeWithServer(name, "guards in Redis", () => {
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

    /** `pause` runs between the two steps of a guard that is not atomic. */
    type Guarded = (
      on: Redis,
      lease: GuardedLease,
      rest: { readonly keys: readonly [string, string]; readonly pause: () => Promise<void> },
    ) => Promise<unknown>;
    const script = guardRedisScript(WRITE);
    const properly: Guarded = async (on, lease, { keys, pause }) => {
      await pause();
      return script.run(on, lease, { keys, args: [lease.token.toString()] });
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
      const plan = planOf("holders", writesPerHolder);
      const verdict = await runHolders(
        resource("holders", (own) => after(() => own.disconnect())),
        plan,
      );
      figure(`guardRedisScript ${name}`, `${JSON.stringify(verdict)}, seed ${plan.seed}`);
      expect(verdict.violations, `seed ${plan.seed}`).toEqual([]);
      expect(verdict.refused).toBeGreaterThan(50);
    }, 900_000);

    const stale = async (lease: GuardedLease): Promise<unknown> =>
      guardRedis(client, lease, { key: "data", value: "stale" }).then(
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
        const setAll = guardRedisScript(
          "for _, each in ipairs(KEYS) do redis.call('SET', each, ARGV[1]) end return #ARGV",
        );
        const state = (): Promise<unknown> => client.mget([...keys, ...keys.map(redisMarkKey)]);

        expect(await setAll.run(own, leaseOf(30, 20, 10), { keys, args: ["new"] })).toBe(1);
        await expect(setAll.run(own, leaseOf(31, 19, 11), { keys, args: ["stale"] })).rejects.toMatchObject({
          code: "STALE_TOKEN",
          key: b,
          token: 19,
          highest: 20,
        });
        expect(await state()).toEqual(["new", "new", "new", "30", "20", "10"]);

        expect(await guardRedisGet(own, leaseOf(32, 22, 12), { key: a })).toBe("new");
        expect(await state()).toEqual(["new", "new", "new", "32", "22", "12"]);
        await client.set(redisMarkKey(c), "north");
        await expect(setAll.run(own, leaseOf(32, 22, 12))).rejects.toMatchObject({
          code: "MARK_CORRUPT",
          key: c,
        });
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

        expect(await guardRedisGet(own, older, { key })).toBe(null);
        await guardRedis(own, older, { key, value: 100 });
        expect(await guardRedisGet(own, newer, { key })).toBe("100");
        await expect(guardRedis(own, older, { key, value: 110 })).rejects.toMatchObject(rejection);
        await expect(guardRedisGet(own, older, { key })).rejects.toMatchObject(rejection);
        await expect(redisMarks(own).advance(older)).rejects.toMatchObject(rejection);

        await guardRedis(own, newer, { key, value: Buffer.from("120"), expireMs: 60_000 });
        const add = guardRedisScript("return redis.call('INCRBY', KEYS[1], ARGV[1])");
        expect(await add.run(own, newer, { keys: [key], args: [1] })).toBe(121);
        await expect(guardRedisScript("return {err = 'no funds'}").run(own, newer)).rejects.toThrow(
          /^no funds/,
        );
        await client.set(redisMarkKey(key), "north");
        await expect(guardRedisGet(own, newer, { key })).rejects.toMatchObject({ code: "MARK_CORRUPT" });
      });
    });

    test("ioredis and node-redis share their marks under a keyPrefix", async ({ after }) => {
      const ioredis = new Redis(server.url, { keyPrefix: "app:" });
      const nodeRedis = await createClient({ url: server.url, keyPrefix: "app:" }).connect();
      after(() => (ioredis.disconnect(), nodeRedis.destroy()));

      await guardRedis(nodeRedis, { key: "k", token: 34 }, { key: "data", value: "new" });
      await expect(
        guardRedis(ioredis, { key: "k", token: 33 }, { key: "data", value: "old" }),
      ).rejects.toThrow(StaleTokenError);
      expect(await client.get("app:data")).toBe("new");
    });

    test("refuses a stale token without changing the value, and accepts an equal one", async () => {
      await guardRedis(client, { key: "k", token: 34 }, { key: "data", value: "b" });
      const error = await stale({ key: "k", token: 33 });
      expect(error).toBeInstanceOf(StaleTokenError);
      expect(error).toMatchObject({ key: "k", token: 33, highest: 34 });
      expect(await client.get("data")).toBe("b");
      await guardRedis(
        client,
        { key: "k", token: 34 },
        { key: "data", value: Buffer.from([0, 255]), expireMs: 5000 },
      );
      expect(await client.getBuffer("data")).toEqual(Buffer.from([0, 255]));
      expect(await client.pttl("data")).toBeGreaterThan(4000);
      await guardRedis(client, { key: "k", token: 35 }, { key: "data", value: 5 });
      expect(await client.get("data")).toBe("5");
      expect(await client.pttl("data")).toBe(-1);
    });

    test("keeps a mark forever, or for retentionMs after the last call", async () => {
      await guardRedis(client, { key: "lives", token: 1 }, { key: "data", value: "v" });
      expect(await client.pttl(redisMarkKey("lives"))).toBe(-1);
      await guardRedis(
        client,
        { key: "lives", token: 1 },
        { key: "data", value: "v" },
        { retentionMs: 5_000 },
      );
      expect(await client.pttl(redisMarkKey("lives"))).toBeLessThanOrEqual(5_000);
      await guardRedisGet(client, { key: "read", token: 1 }, { key: "data" }, { retentionMs: 5_000 });
      expect(await client.pttl(redisMarkKey("read"))).toBeLessThanOrEqual(5_000);
      await redisMarks(client, { retentionMs: 60_000 }).advance({ key: "lives", token: 2 });
      expect(await client.pttl(redisMarkKey("lives"))).toBeLessThanOrEqual(60_000);
      expect(await client.get(redisMarkKey("lives"))).toBe("2");
      await guardRedisGet(client, { key: "lives", token: 2 }, { key: "data" });
      expect(await client.pttl(redisMarkKey("lives"))).toBe(-1);
    });

    test("a write leaves nothing but its mark behind, even if it is rejected", async () => {
      await guardRedis(client, { key: "tidy", token: 34 }, { key: "data", value: "v" });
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
      await guardRedis(evicting, { key: "evicted", token: 1 }, { key: "data", value: "survived" });
      expect(await client.get("data")).toBe("survived");
    });

    test("a server that can't write says nothing about an earlier delivery", async ({ after }) => {
      after(() => client.replicaof("NO", "ONE"));
      const refusing = interrupted(() => client.replicaof("127.0.0.1", 1));
      const write = () => guardRedis(refusing, { key: "refused", token: 1 }, { key: "data", value: "v" });
      await expect(write()).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
      // This time the nonce is refused, so the write is never sent.
      await expect(write()).rejects.toMatchObject({ name: "ReplyError" });
    });

    test("a read, and a write that was never sent, are known to have written nothing", async () => {
      const closed = client.duplicate();
      await closed.quit();
      const lease = { key: "unsent", token: 1 };
      const rolledBack = { code: "ROLLED_BACK", key: "unsent" };
      await expect(guardRedisGet(closed, lease, { key: "data" })).rejects.toMatchObject(rolledBack);
      await expect(guardRedis(closed, lease, { key: "data", value: "v" })).rejects.toMatchObject(rolledBack);
    });

    test("a later write removes the nonce of one that never arrived", async () => {
      await client.zadd(`${redisMarkKey("littered")}:nonces`, Date.now() - 2 * 86_400_000, "old");
      await guardRedis(client, { key: "littered", token: 1 }, { key: "data", value: "v" });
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
        await expect(redisMarks(own).advance(lease)).rejects.toMatchObject(rejection);
        await expect(guardRedis(own, lease, { key: "data", value: "v" })).rejects.toMatchObject(rejection);
      }
    });

    test("a guarded script gets its own KEYS and ARGV, and its result is returned", async () => {
      const echo = guardRedisScript(
        "return {#KEYS, #ARGV, KEYS[1] or '', KEYS[#KEYS] or '', ARGV[#ARGV] or ''}",
      );
      const lease = { key: "echo", token: 1 };
      expect(await echo.run(client, lease)).toEqual([0, 0, "", "", ""]);
      const many = Array.from({ length: 9000 }, (_, i) => `a${i}`);
      expect(await echo.run(client, lease, { keys: ["x", "y"], args: many })).toEqual([
        2,
        9000,
        "x",
        "y",
        "a8999",
      ]);
      expect(await guardRedisScript("return nil").run(client, lease)).toBe(null);
      await expect(
        guardRedisScript("return redis.error_reply('MINE no')").run(client, lease),
      ).rejects.toThrow("MINE no");
      await expect(guardRedisScript("\n\nerror('here')").run(client, lease)).rejects.toThrow(
        /user_script:3: here/,
      );
      // Script flags came with Redis 7.
      if (name !== "redis-6")
        expect(await guardRedisScript("#!lua flags=allow-oom\nreturn 7").run(client, lease)).toBe(7);
    });

    test("a server's error doesn't show the script's arguments", async () => {
      const failing = guardRedisScript("return {err = 'MINE no'}");
      const shown = await failing
        .run(client, { key: "secret", token: 1 }, { args: ["s3cret"] })
        .catch(inspect);
      expect(shown).toContain("MINE no");
      expect(shown).not.toContain("s3cret");
    });

    test("a stale script does not run at all", async () => {
      const count = guardRedisScript("return redis.call('INCR', KEYS[1])");
      expect(await count.run(client, { key: "runs", token: 34 }, { keys: ["count"] })).toBe(1);
      await expect(count.run(client, { key: "runs", token: 33 }, { keys: ["count"] })).rejects.toThrow(
        StaleTokenError,
      );
      expect(await client.get("count")).toBe("1");
    });

    test("works after the script cache of the server was flushed", async () => {
      await guardRedis(client, { key: "flush", token: 1 }, { key: "data", value: "1" });
      await client.script("FLUSH");
      await guardRedis(client, { key: "flush", token: 1 }, { key: "data", value: "2" });
      expect(await client.get("data")).toBe("2");
    });

    test("a client that dies before the answer leaves both mark and write, or neither", async () => {
      for (let i = 1; i <= 20; i++) {
        const own = new Redis({ host: "127.0.0.1", port: server.port, retryStrategy: () => null });
        own.on("error", () => undefined);
        await own.ping();
        const write = guardRedis(own, { key: "dies", token: i }, { key: "dying", value: i });
        if (i % 2 === 0) await new Promise((resolve) => setImmediate(resolve));
        own.disconnect();
        await write.catch(() => undefined);
        expect(await client.get("dying")).toBe(await client.get(redisMarkKey("dies")));
      }
    });

    test("all keys are stored exactly", async () => {
      for (const [i, key] of ODD_KEYS.entries()) {
        await guardRedis(client, { key, token: 1000 - i }, { key: `data of ${key}`, value: key });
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
        await guardRedis(client, { key: "large", token }, { key: "data", value: "v" });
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
      await expect(guardRedis(client, lease, { key: "d", value: "v", expireMs: 0 })).rejects.toMatchObject({
        code: "INVALID_OPTION",
      });
      for (const call of [
        guardRedis(client, lease, { key: "d" } as never),
        guardRedisGet(client, lease, {} as never),
        guardRedisScript("return 1").run(client, lease, { arguments: [] } as never),
        guardRedisGet(server.url as never, lease, { key: "d" }),
        guardRedisGet(createClient().legacy() as never, lease, { key: "d" }),
      ].map((each) => each.catch((error: unknown) => error))) {
        expect(await call).toMatchObject({ code: "INVALID_OPTION" });
      }
      expect(() => guardRedisScript(5 as unknown as string)).toThrow(/text of a script/);
      for (const retentionMs of [0, 1.5, Number.POSITIVE_INFINITY]) {
        expect(() => guardRedisScript("return 1", { retentionMs })).toThrow(/retentionMs/);
      }
    });
  });
}
