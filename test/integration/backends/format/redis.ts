import { Redis } from "ioredis";
import { redisGuard } from "../../../../src/guard/redis.js";
import { HOUR_MS, type OpenRaw } from "../every/sample.js";

interface Entry {
  readonly value: string;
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
        await client.set(key, value);
        if (expiresAt !== undefined) await client.pexpireat(key, expiresAt);
      }
    },
    async dump() {
      const data: Record<string, Entry> = {};
      for (const key of await client.keys("*")) {
        const value = String(await client.get(key));
        const expiresAt = await client.pexpiretime(key);
        data[key] = { value, ...(expiresAt > 0 && { expiresAt }) };
      }
      return data;
    },
    guard: { pass: (lease) => redisGuard(client, { retentionMs: HOUR_MS }).eval(lease, "return 1") },
  };
};
