/** Redis and Valkey, with every client. */
import { Redis } from "ioredis";
import { redis, type RedisBackendOptions } from "../../../../src/backends/redis.js";
import { metadataKey } from "../../../../src/backends/redis/keys.js";
import { startOneSentinel } from "../../../support/servers/redis-groups.js";
import { respCall } from "../../../support/servers/resp-call.js";
import { waitUntil } from "../../../support/servers/wait-until.js";
import { PASSWORDS, type Running, type Store } from "../every/store.js";
import { EVERY_CLIENT } from "../redis/every-client.js";
import { createClient } from "redis";
import {
  alias,
  LOGIN_TRIALS,
  NAME_TRIALS,
  other,
  refused,
  same,
  TLS_TRIALS,
  type OptionTable,
  type Variant,
} from "../every/option-table.js";

type ClientName = keyof typeof EVERY_CLIENT;

const expiries: NonNullable<Store["expiries"]> = {
  async leftMs({ port, place }, key) {
    const ms = Number(await respCall({ port, timeoutMs: 30_000 }, ["PTTL", `${place}:{:${key}}:f`]));
    return ms === -1 ? Infinity : Math.max(0, ms);
  },
  // The fast path gives a counter the same TTL under every lock that is not a long lock.
  surplusMs: (_, { maxValidityMs }) => maxValidityMs,
};

function deleteAll(port: number, keys: readonly string[]): Promise<unknown> {
  return respCall({ port, timeoutMs: 5_000 }, ["DEL", ...keys]);
}

function storeWith(client: ClientName, more: Omit<Store, "connect">): Store {
  const make = EVERY_CLIENT[client];
  return {
    server: "redis-7",
    variant: client,
    connect: ({ host, port, place, connectTimeoutMs }, after) => {
      const { client: theirs, close } = make({ host, port }, connectTimeoutMs);
      after(close);
      return redis(theirs, { durable: true, prefix: place });
    },
    fromUrl(url, after) {
      const theirs = new Redis(url, { lazyConnect: true });
      after(() => theirs.disconnect());
      return redis(theirs);
    },
    expiries,
    deletes: {
      lock: ({ port }, place, keys) =>
        deleteAll(
          port,
          keys.map((key) => `${place}:{:${key}}:l`),
        ),
      counter: ({ port }, place, keys) =>
        deleteAll(
          port,
          keys.map((key) => `${place}:{:${key}}:f`),
        ),
      metadata: ({ port }, place) => deleteAll(port, [metadataKey(place)]),
    },
    urlEndings: ["", "/3", "?db=4"],
    async login({ port }, after) {
      const admin = (...args: readonly string[]): Promise<unknown> =>
        respCall({ port, timeoutMs: 5_000 }, args);
      const [password = ""] = PASSWORDS;
      await admin("ACL", "SETUSER", "locks", "reset", "on", `>${password}`, "~*", "&*", "+@all");
      const { client: theirs, setPassword, close } = make({ port, username: "locks", password });
      after(close);
      return {
        backends: [redis(theirs, { durable: true })],
        url: `redis://locks@127.0.0.1:${port}?durable=true`,
        async accept(accepted) {
          await admin("ACL", "SETUSER", "locks", "resetpass", `>${accepted}`);
          await admin("CLIENT", "KILL", "USER", "locks");
        },
        use: setPassword,
      };
    },
    ...more,
  };
}

/** Evicts every key that has an expiry, which the metadata record doesn't. */
async function evict({ port }: Running): Promise<void> {
  const admin = (...args: readonly string[]): Promise<unknown> => respCall({ port, timeoutMs: 5_000 }, args);
  await admin("SET", "cached", "page", "EX", "60");
  await admin("CONFIG", "SET", "maxmemory-policy", "volatile-random", "maxmemory", "1");
  await waitUntil({ what: "the eviction", timeoutMs: 20_000 }, async () =>
    String(await admin("INFO", "keyspace")).includes("expires=0,"),
  );
  await admin("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", "0");
}

const durable = storeWith("ioredis 6", {
  runs: "day",
  example: { packages: ["ioredis"], addresses: /127\.0\.0\.1:63\d\d/g, servers: 3 },
});

export const stores: readonly Store[] = [
  durable,
  {
    ...durable,
    variant: "volatile",
    isCore: true,
    lists: ["conformance", "faults", "waiting"],
    distrustsRestarts: true,
    comparesOrigin: true,
    evict,
    async uptimeAtLeastMs({ port }) {
      const info = String(await respCall({ port, timeoutMs: 5_000 }, ["INFO", "server"]));
      // Its first second may be cut short.
      return (Number(/uptime_in_seconds:(\d+)/.exec(info)?.[1]) - 1) * 1_000;
    },
    connect({ host, port, place, connectTimeoutMs }, after) {
      const { client, close } = EVERY_CLIENT["ioredis 6"]({ host, port }, connectTimeoutMs);
      after(close);
      return redis(client, { prefix: place });
    },
  },
  // Like ElastiCache Serverless, whose scripts must read the clock from a key's expiry.
  storeWith("ioredis 6", {
    variant: "without TIME",
    args: ["--rename-command", "TIME", ""],
    lists: ["conformance"],
  }),
  storeWith("node-redis 6", { runs: "day", lists: ["faults"], only: "the client" }),
  storeWith("ioredis 6", {
    server: "redis-6",
    lists: ["conformance", "faults", "waiting"],
    only: "the server",
  }),
  storeWith("ioredis 6", { server: "redis-8", lists: ["conformance", "faults"] }),
  storeWith("ioredis 5", { server: "valkey-8", lists: ["conformance", "faults"] }),
  storeWith("ioredis 6", { server: "redis-8.8", lists: ["conformance", "faults"], only: "the server" }),
  storeWith("ioredis 6", { server: "valkey-9", lists: ["conformance", "faults"], only: "the server" }),
  storeWith("ioredis 5.4", { lists: ["faults"], only: "the client" }),
  storeWith("node-redis 5", { lists: ["conformance", "faults"], only: "the client" }),
];

const withClient =
  (settings: object, options: RedisBackendOptions = {}): Variant =>
  ({ port }, after) => {
    const client = new Redis({ host: "127.0.0.1", port, lazyConnect: true, ...settings });
    after(() => client.disconnect());
    return redis(client, options);
  };
const withNodeRedis =
  (settings: object): Variant =>
  ({ url }) =>
    redis(createClient({ url, ...settings }));

const behindSentinel =
  (ending: string, password?: string): Variant =>
  async ({ port }, after) => {
    const monitor = `sentinel monitor main 127.0.0.1 ${port} 2`;
    const sentinel = await startOneSentinel([monitor], password === undefined ? {} : { password });
    after(() => sentinel.stop());
    return `redis+sentinel://127.0.0.1:${sentinel.port}${ending}`;
  };

export const optionTable: OptionTable = {
  adapter: redis,
  trials: {
    ...NAME_TRIALS,
    ...LOGIN_TRIALS,
    ...TLS_TRIALS,
    prefix: [same("prefix=ql"), other("prefix=shop")],
    keyPrefix: [other("keyPrefix=app:"), same("keyPrefix=q&prefix=l")],
    database: [same("database=0"), other("database=1"), other(({ url }) => `${url}/2`)],
    durable: [refused("durable=true")],
    sentinelGroup: [alias(behindSentinel("/main")), other(behindSentinel("/main/5"))],
    sentinelUser: [alias(behindSentinel("/main?sentinelUser=default&sentinelPassword=secret", "secret"))],
    sentinelPassword: [alias(behindSentinel("/main?sentinelPassword=secret", "secret"))],
    "ioredis client": [
      same(withClient({})),
      same(withClient({ keyPrefix: "q" }, { prefix: "l" })),
      other(withClient({ keyPrefix: "shop:" })),
      other(withClient({ keyPrefix: Buffer.from("bytes:") })),
      other(withClient({ db: 3 })),
    ],
    "node-redis client": [
      same(withNodeRedis({})),
      other(withNodeRedis({ keyPrefix: "node:" })),
      other(withNodeRedis({ database: "4" })),
    ],
  },
};
