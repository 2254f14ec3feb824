/**
 * etcd 3.5 through etcd3, one member. A lock that nobody releases lasts up to three seconds longer than it
 * was asked for.
 */
import type * as Adapter from "../../../src/backends/etcd.js";
import type { Kind } from "../kind.js";
import { library } from "../library.js";
import { started } from "./server.js";

export const etcdKind: Kind = {
  name: "etcd",
  durable: true,
  setsClock: false,
  start: () => started("etcd-3.5"),
  async connect({ port, name }) {
    const { etcd } = await library<typeof Adapter>("backends/etcd.js");
    const { Etcd3 } = await import("etcd3");
    const client = new Etcd3({ hosts: `http://127.0.0.1:${port}` });
    return { backend: etcd(client, { name }), close: () => client.close() };
  },
};
