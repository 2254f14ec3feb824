import { Redis } from "ioredis";
import { redisGuard } from "../../../src/guard/redis.js";
import { HOUR_MS, type OpenRaw } from "../every/sample.js";

interface Entry {
  /** A string, or the only member of a sorted set and its score. */
  readonly value: string | readonly string[];
  readonly expiresAt?: number;
}

export const openRaw: OpenRaw<Entry> = async ({ url }, after) => {
  const client = new Redis(url);
  after(() => client.disconnect());
  const info = await client.info();
  return {
    origin: info.match(/(?<=^(run_id|master_replid):)\w+/gm)?.join(".") ?? "",
    async load(data) {
      for (const [key, { value, expiresAt }] of Object.entries(data)) {
        await (typeof value === "string" ? client.set(key, value) : client.zadd(key, ...value.toReversed()));
        if (expiresAt !== undefined) await client.pexpireat(key, expiresAt);
      }
    },
    async dump() {
      const data: Record<string, Entry> = {};
      for (const key of await client.keys("*")) {
        const isSet = (await client.type(key)) === "zset";
        const value = isSet
          ? await client.zrange(key, "0", "-1", "WITHSCORES")
          : String(await client.get(key));
        const expiresAt = await client.pexpiretime(key);
        data[key] = { value, ...(expiresAt > 0 && { expiresAt }) };
      }
      return data;
    },
    guard: { pass: (lease) => redisGuard(client, { retentionMs: HOUR_MS }).marks.advance(lease) },
  };
};
