/** memcached through memjs. */
import type * as Adapter from "../../../src/backends/memcached.js";
import type { Kind } from "../kind.js";
import { library } from "../library.js";
import { started } from "./server.js";

export const memcachedKind: Kind = {
  name: "memcached",
  durable: false,
  alwaysRestartsEmpty: true,
  setsClock: false,
  start: () => started("memcached-1.6.38"),
  async connect({ port, name }) {
    const { memcached } = await library<typeof Adapter>("backends/memcached.js");
    const { Client } = await import("memjs");
    // Never connected: the backend opens connections of its own.
    return { backend: memcached(Client.create(`127.0.0.1:${port}`), { name }), close: () => undefined };
  },
};
