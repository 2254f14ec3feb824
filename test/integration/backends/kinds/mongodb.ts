/** A standalone MongoDB. Replica sets are tested in `../mongodb/`. */
import { MongoClient } from "mongodb";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { msUntil } from "../../../unit/testing/conformance/expiries.js";
import type { Store } from "../every/store.js";
import {
  access,
  LOGIN_TRIALS,
  NAME_TRIALS,
  other,
  same,
  TLS_TRIALS,
  type OptionTable,
} from "../every/option-table.js";

const newest: Store = {
  server: "mongodb-8",
  runs: "conformance by day",
  // By default, it only deletes expired documents once a minute.
  args: ["--setParameter", "ttlMonitorSleepSecs=1"],
  // It wakes no waiters.
  lists: ["conformance", "faults", "recipes", "example", "deployment"],
  closesAtOnce: false,
  sharesRequests: true,
  // The cases share one event loop, and this driver keeps it busy.
  atOnce: 4,
  connect({ host, port, place, connectTimeoutMs }, after) {
    const client = new MongoClient(`mongodb://${host}:${port}`, {
      connectTimeoutMS: connectTimeoutMs ?? 30_000,
    });
    after(() => client.close());
    return mongodb(client, { database: place });
  },
  fromUrl(url, after) {
    const client = new MongoClient(url);
    after(() => client.close());
    return mongodb(client);
  },
  urlEndings: ["", "/shop", "/shop?authSource=admin"],
  async wipe({ port }, place) {
    const client = new MongoClient(`mongodb://127.0.0.1:${port}`);
    await client.db(place).dropDatabase();
    await client.close();
  },
  deletes: {
    async metadata({ port }, place) {
      const client = new MongoClient(`mongodb://127.0.0.1:${port}`);
      await client
        .db(place)
        .collection<{ _id: { ql: string } }>("locks")
        .deleteOne({ _id: { ql: "meta" } });
      await client.close();
    },
  },
  expiries: {
    async leftMs({ port, place }, name) {
      const client = new MongoClient(`mongodb://127.0.0.1:${port}`);
      const locks = client.db(place).collection<{ _id: string; retainUntil: Date }>("locks");
      const found = await locks.findOne({ _id: name });
      await client.close();
      return msUntil(found?.retainUntil);
    },
  },
  example: { packages: ["mongodb"], addresses: /db\.internal:27017/g, servers: 1 },
};

export const stores: readonly Store[] = [
  newest,
  { ...newest, server: "mongodb-7", lists: ["conformance", "faults"], only: "the server" },
];

export const optionTable: OptionTable = {
  adapter: mongodb,
  trials: {
    ...NAME_TRIALS,
    ...LOGIN_TRIALS,
    ...TLS_TRIALS,
    database: [same("database=quorum_lock"), same(({ url }) => `${url}/shop`), other("database=shop")],
    collection: [same("collection=locks"), other("collection=leases")],
    authSource: [same("authSource=shop")],
    replicaSet: [access("replicaSet=rs0")],
    directConnection: [same("directConnection=true")],
  },
};
