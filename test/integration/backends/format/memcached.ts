import { textCall } from "../../../support/servers/text-call.js";
import type { OpenRaw } from "../every/sample.js";

interface Item {
  readonly value: string;
  readonly expiresAt?: string;
}

export const openRaw: OpenRaw<Item> = async ({ port }) => {
  const ask = (text: string, end = "END\r\n") => textCall({ port, timeoutMs: 20_000, end }, `${text}\r\n`);
  const stats = await ask("stats");
  const stat = (name: string): number => Number(new RegExp(`STAT ${name} (\\d+)`).exec(stats)?.[1]);
  return {
    origin: `${stat("pid")}-${stat("time") - stat("uptime")}`,
    uptimeMs: stat("uptime") * 1_000,
    async load(data) {
      for (const [key, { value, expiresAt = 0 }] of Object.entries(data)) {
        await ask(`set ${key} 0 ${expiresAt} ${value.length}\r\n${value}`, "STORED\r\n");
      }
    },
    async dump() {
      const data: Record<string, Item> = {};
      const listing = decodeURIComponent(await ask("lru_crawler metadump hash"));
      for (const [, key = "", expiresAt] of listing.matchAll(/key=(\S+) exp=(\d+)?/g)) {
        const [, value = ""] = (await ask(`get ${key}`)).split("\r\n");
        data[key] = { value, ...(expiresAt !== undefined && { expiresAt }) };
      }
      return data;
    },
  };
};
