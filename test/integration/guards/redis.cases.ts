/** What the Redis guard promises on every version of the server. Each test takes milliseconds. */
import { inspect } from "node:util";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { afterAll, beforeAll, expect, test } from "vitest";
import { StaleTokenError } from "../../../src/core/errors/errors.js";
import { redisGuard, redisMarkKey, type LeaseLike } from "../../../src/guard/redis.js";
import { loseLease } from "../../../src/testing/index.js";
import type { RunningRedis } from "../../support/servers/redis-server.js";
import { expectEndedLeaseRefused, watchedLocker } from "./ended-lease.js";
import { expectEveryKeyGuarded } from "./every-key.js";
import { ODD_KEYS } from "./holders.js";

export function testRedisGuard(name: string, serverOf: () => RunningRedis): void {
  let client: Redis;
  beforeAll(() => {
    client = new Redis(serverOf().url);
    client.on("error", () => undefined);
  });
  afterAll(() => client?.disconnect());

  const stale = async (lease: LeaseLike): Promise<unknown> =>
    redisGuard(client)
      .set(lease, "data", "stale")
      .then(
        () => undefined,
        (error: unknown) => error,
      );

  test("a lease that has ended changes neither the value nor the mark", async () => {
    const lease = await watchedLocker().locker.acquire("over");
    await loseLease(lease);
    await expect(redisGuard(client).set(lease, "over", 1)).rejects.toMatchObject({ code: "ROLLED_BACK" });
    await expect(redisGuard(client).get(lease, "over")).rejects.toMatchObject({ code: "ROLLED_BACK" });
    expect(await client.keys("*over")).toEqual([]);
  });

  test("a read shuts out older holders, on every key of its lease", async () => {
    await expectEveryKeyGuarded((lease) => redisGuard(client).get(lease, "data"));
    await expectEveryKeyGuarded((lease) => redisGuard(client).fenceReads(lease));
  });

  test("one stale key keeps the other marks of its lease from rising", async () => {
    const fence = (from: number, to: number) =>
      redisGuard(client).eval({ tokens: new Map(Object.entries({ from, to })) }, "return 1");
    await fence(7, 34);
    await expect(fence(8, 33)).rejects.toMatchObject({ code: "STALE_TOKEN", key: "to" });
    expect(await client.mget(["from", "to"].map(redisMarkKey))).toEqual(["7", "34"]);
  });

  test("a write that the client sends twice is applied once", async () => {
    const resending = {
      evalsha: () => Promise.reject(new Error("NOSCRIPT")),
      eval: (lua: string, keys: number, ...args: string[]) =>
        client.eval(lua, keys, ...args).then(() => client.eval(lua, keys, ...args)),
    };
    const increment = "return redis.call('INCR', KEYS[1])";
    const outcome = redisGuard(resending).eval({ key: "resent", token: 1 }, increment, { keys: ["resent"] });
    await expect(outcome).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
    expect(await client.get("resent")).toBe("1");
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

  test("refuses a stale token without changing the value, and accepts an equal one", async () => {
    await redisGuard(client).set({ key: "k", token: 34 }, "data", "b");
    const error = await stale({ key: "k", token: 33 });
    expect(error).toBeInstanceOf(StaleTokenError);
    expect(error).toMatchObject({ key: "k", token: 33, highest: 34 });
    expect(await client.get("data")).toBe("b");
    await redisGuard(client).set({ key: "k", token: 34 }, "data", Buffer.from([0, 255]), {
      expireMs: 600_000,
    });
    expect(await client.getBuffer("data")).toEqual(Buffer.from([0, 255]));
    expect(await client.pttl("data")).toBeGreaterThan(300_000);
    await redisGuard(client).set({ key: "k", token: 35 }, "data", 5);
    expect(await client.get("data")).toBe("5");
    expect(await client.pttl("data")).toBe(-1);
  });

  async function expectRetained(key: string, retentionMs: number): Promise<void> {
    // This is -1 for a mark that never expires.
    const remainingMs = await client.pttl(redisMarkKey(key));
    expect(remainingMs).toBeGreaterThan(retentionMs / 2);
    expect(remainingMs).toBeLessThanOrEqual(retentionMs);
  }

  test("keeps a mark forever, or for retentionMs after the last call", async () => {
    await redisGuard(client).set({ key: "lives", token: 1 }, "data", "v");
    expect(await client.pttl(redisMarkKey("lives"))).toBe(-1);
    await redisGuard(client, { retentionMs: 600_000 }).set({ key: "lives", token: 1 }, "data", "v");
    await expectRetained("lives", 600_000);
    await redisGuard(client, { retentionMs: 600_000 }).get({ key: "read", token: 1 }, "data");
    await expectRetained("read", 600_000);
    await redisGuard(client, { retentionMs: 6_000_000 }).fenceReads({ key: "lives", token: 2 });
    await expectRetained("lives", 6_000_000);
    expect(await client.get(redisMarkKey("lives"))).toBe("2");
    await redisGuard(client).get({ key: "lives", token: 2 }, "data");
    expect(await client.pttl(redisMarkKey("lives"))).toBe(-1);
  });

  test("a write leaves nothing but its mark behind, even if it is rejected", async () => {
    await redisGuard(client).set({ key: "tidy", token: 34 }, "data", "v");
    await stale({ key: "tidy", token: 33 });
    expect(await client.keys("*tidy*")).toEqual([redisMarkKey("tidy")]);
  });

  test("a read, and a write that was never sent, are known to have written nothing", async () => {
    const closed = client.duplicate();
    await closed.quit();
    const lease = { key: "unsent", token: 1 };
    const rolledBack = { code: "ROLLED_BACK", key: "unsent" };
    await expect(redisGuard(closed).get(lease, "data")).rejects.toMatchObject(rolledBack);
    await expect(redisGuard(closed).set(lease, "data", "v")).rejects.toMatchObject(rolledBack);
  });

  test("a lock key's mark doesn't get in the way of another lock key's nonces", async () => {
    for (const key of ["{wallet}:7:nonces", "{wallet}:7"])
      await redisGuard(client).set({ key, token: 1 }, "data", key);
    expect(await client.get("data")).toBe("{wallet}:7");
  });

  test("a later write removes the nonce of one that never arrived", async () => {
    await client.zadd("{littered}:nonces:quorum-lock-mark:littered", Date.now() - 2 * 86_400_000, "old");
    await redisGuard(client).set({ key: "littered", token: 1 }, "data", "v");
    expect(await client.keys("*littered*")).toEqual([redisMarkKey("littered")]);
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

  test("tokens up to 2^53 - 2 are exact and compared as numbers", async () => {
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
      [() => redisGuard(serverOf().url as never), /an ioredis client/],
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
}
