import type { OpenRaw } from "../every/sample.js";

export const openRaw: OpenRaw<string> = async ({ port }) => {
  const kv = `http://127.0.0.1:${port}/v1/kv/`;
  return {
    async load(data) {
      for (const [key, body] of Object.entries(data)) await fetch(kv + key, { method: "PUT", body });
    },
    async dump() {
      const entries = (await (await fetch(`${kv}?recurse`)).json()) as { Key: string; Value: string }[];
      return Object.fromEntries(entries.map(({ Key, Value }) => [Key, atob(Value)]));
    },
  };
};
