/** memcached, in every supported version. */
import { randomUUID } from "node:crypto";
import { Client } from "memjs";
import { memcached } from "../../../../src/backends/memcached.js";
import { itemKeyOf } from "../../../../src/backends/memcached/store.js";
import { textCall } from "../../../support/servers/text-call.js";
import type { Running, Store } from "../every/store.js";
import { LOGIN_TRIALS, NAME_TRIALS, other, same, type OptionTable } from "../every/option-table.js";

const PAGE = "x".repeat(200_000);

/**
 * memcached chooses its victims by size and age. So this deletes the key's item, and has the server evict a
 * large one.
 */
async function evict({ port }: Running, place: string, key: string): Promise<void> {
  const ask = (text: string, end = "\r\n") => textCall({ port, timeoutMs: 5_000, end }, `${text}\r\n`);
  const evictions = async () => /STAT evictions \d+/.exec(await ask("stats", "END\r\n"))?.[0];
  await ask(`delete ${itemKeyOf(place, key)}`);

  const before = await evictions();
  await ask("cache_memlimit 8");
  while ((await evictions()) === before) await ask(`set ${randomUUID()} 0 0 ${PAGE.length}\r\n${PAGE}`);
  await ask("cache_memlimit 64");
}

function deleteAll(port: number, items: readonly string[]): Promise<unknown> {
  const deletes = items.map((item) => `delete ${item}\r\n`).join("");
  return textCall({ port, timeoutMs: 5_000, end: "MN\r\n" }, `${deletes}mn\r\n`);
}

const newest: Store = {
  server: "memcached-1.6.38",
  runs: "conformance by day",
  // It wakes no waiters.
  lists: ["conformance", "faults", "recipes", "example", "deployment"],
  atOnce: 40,
  // Its default, which the harness would otherwise replace by --disable-evictions.
  args: ["--memory-limit=64"],
  evict,
  deletes: {
    // The lock is in the same item.
    counter: ({ port }, place, keys) =>
      deleteAll(
        port,
        keys.map((key) => itemKeyOf(place, key)),
      ),
    metadata: ({ port }, place) => deleteAll(port, [`${place}:meta`]),
  },
  async uptimeAtLeastMs({ port }) {
    const stats = await textCall({ port, timeoutMs: 5_000, end: "END\r\n" }, "stats\r\n");
    // It starts counting at two seconds, and its first second may be cut short.
    return (Number(/STAT uptime (\d+)/.exec(stats)?.[1]) - 3) * 1_000;
  },
  expiries: {
    async leftMs({ port, place }, name) {
      const key = itemKeyOf(place, name);
      const reply = await textCall({ port, timeoutMs: 30_000, end: "\r\n" }, `mg ${key} t\r\n`);
      const seconds = Number(/^HD t(-?\d+)/.exec(reply)?.[1] ?? 0);
      return seconds === -1 ? Infinity : seconds * 1_000;
    },
    // An item outlasts its record by a second, and is rounded up to one. A counter that is ahead of the clock
    // also gains the lag of the server's time of day.
    surplusMs: () => 4_000,
  },
  connect({ host, port, place, connectTimeoutMs }, after) {
    // The least safe settings that memjs allows. The adapter's own connection must not inherit them.
    const client = Client.create(`${host}:${port}`, {
      retries: 5,
      retry_delay: 0.05,
      failover: true,
      conntimeout: (connectTimeoutMs ?? 0) / 1_000,
    });
    after(() => client.close());
    return memcached(client, { prefix: place });
  },
  fromUrl(url, after) {
    const client = Client.create(new URL(url).host);
    after(() => client.close());
    return memcached(client);
  },
  example: {
    packages: ["memjs"],
    addresses: /(?<=:)1121\d/g,
    servers: 3,
    addressOf: ({ port }) => String(port),
  },
};

export const stores: readonly Store[] = [
  { ...newest, isCore: true },
  { ...newest, server: "memcached-1.6.18", lists: ["conformance", "faults"], only: "the server" },
];

export const optionTable: OptionTable = {
  adapter: memcached,
  trials: { ...NAME_TRIALS, ...LOGIN_TRIALS, prefix: [same("prefix=ql"), other("prefix=shop")] },
};
