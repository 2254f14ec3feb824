/** ZooKeeper through node-zookeeper-client. */
import { zookeeper } from "../../../../src/backends/zookeeper.js";
import { connected, createClient, removeAll } from "../zookeeper/kit.js";
import type { Store } from "../every/store.js";
import { ACL, Id, Permission } from "node-zookeeper-client";
import { LOGIN_TRIALS, NAME_TRIALS, other, same, type OptionTable } from "../every/option-table.js";

const usual: Store = {
  server: "zookeeper",
  runs: "conformance by day",
  lists: ["conformance", "faults", "recipes", "example", "deployment"],
  connect: ({ host, port, place, connectTimeoutMs }) =>
    zookeeper(createClient(`${host}:${port}`, { sessionTimeout: connectTimeoutMs ?? 0 }), {
      prefix: place,
    }),
  fromUrl: (url) => zookeeper(createClient(url.replace("zookeeper://", ""))),
  async wipe({ port }, place) {
    const client = await connected(`127.0.0.1:${port}`);
    await removeAll(client, `/${place}`);
    client.close();
  },
  example: { packages: ["node-zookeeper-client"], addresses: /zk\.internal:2181/g, servers: 1 },
};

export const stores: readonly Store[] = [
  usual,
  { ...usual, server: "zookeeper-3.9", lists: ["conformance"] },
];

export const optionTable: OptionTable = {
  adapter: zookeeper,
  trials: {
    ...NAME_TRIALS,
    ...LOGIN_TRIALS,
    prefix: [same("prefix=quorum-lock"), other("prefix=shop")],
    chroot: [
      other(async ({ port, url }) => {
        const client = await connected(`127.0.0.1:${port}`);
        await new Promise((resolve) => client.create("/app", Buffer.alloc(0), undefined, resolve));
        client.close();
        return `${url}/app`;
      }),
    ],
    acl: [
      same(({ port }) =>
        zookeeper(createClient(`127.0.0.1:${port}`), {
          acl: [new ACL(Permission.ALL, new Id("world", "anyone"))],
        }),
      ),
    ],
  },
};
