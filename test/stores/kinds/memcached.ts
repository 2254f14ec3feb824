/** memcached, in every supported version. */
import { Client } from "memjs";
import { memcached } from "../../../src/backends/memcached.js";
import type { Store } from "../every/store.ts";

const newest: Store = {
  server: "memcached-1.6.38",
  runs: "conformance by day",
  // It wakes no waiters.
  lists: ["conformance", "faults", "recipes", "example", "deployment"],
  atOnce: 40,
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
  newest,
  { ...newest, server: "memcached-1.6.18", lists: ["conformance", "faults"], only: "the server" },
];
