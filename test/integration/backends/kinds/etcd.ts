/** etcd, in every supported version. */
import { Etcd3, type IOptions } from "etcd3";
import { etcd } from "../../../../src/backends/etcd.js";
import { startEtcd } from "../../../support/servers/start-etcd.js";
import { PASSWORDS, type Store } from "../every/store.js";
import {
  access,
  LOGIN_TRIALS,
  NAME_TRIALS,
  other,
  same,
  TLS_TRIALS,
  type OptionTable,
} from "../every/option-table.js";

async function ask(port: number, path: string, body: object): Promise<unknown> {
  return (
    await fetch(`http://127.0.0.1:${port}/v3/${path}`, { method: "POST", body: JSON.stringify(body) })
  ).json();
}

function deleteAll(port: number, keys: readonly string[]): Promise<unknown> {
  return ask(port, "kv/txn", { success: keys.map((key) => ({ request_delete_range: { key: btoa(key) } })) });
}

const newest: Store = {
  server: "etcd-3.5",
  runs: "conformance by day",
  closesAtOnce: false,
  repeatsRefusedDials: true,
  // It shows no clock.
  clampsProposals: false,
  atOnce: 24,
  lists: ["conformance", "faults", "waiting", "recipes", "example", "deployment"],
  connect({ host, port, place, connectTimeoutMs }, after) {
    const client = new Etcd3({ hosts: `http://${host}:${port}`, dialTimeout: connectTimeoutMs ?? 0 });
    after(() => client.close());
    return etcd(client, { prefix: place });
  },
  fromUrl(url, after) {
    const client = new Etcd3({ hosts: url.replace("etcd:", "http:") });
    after(() => client.close());
    return etcd(client);
  },
  async wipe({ port }, place) {
    const client = new Etcd3({ hosts: `http://127.0.0.1:${port}` });
    await client.delete().prefix(`${place}/`);
    client.close();
  },
  deletes: {
    lock: ({ port }, place, keys) =>
      deleteAll(
        port,
        keys.map((key) => `${place}/l/${key}`),
      ),
    counter: ({ port }, place, keys) =>
      deleteAll(
        port,
        keys.map((key) => `${place}/f/${key}`),
      ),
    metadata: ({ port }, place) => deleteAll(port, [`${place}/meta`]),
  },
  expiries: {
    async leftMs({ port, place }, name) {
      const key = btoa(`${place}/f/${name}`);
      const { kvs: [found] = [] } = (await ask(port, "kv/range", { key })) as { kvs?: { lease?: string }[] };
      if (found?.lease === undefined) return found === undefined ? 0 : Infinity;
      const { TTL } = (await ask(port, "lease/timetolive", { ID: found.lease })) as { TTL: string };
      return Number(TTL) * 1_000;
    },
    // A lock moves to a new lease, which lasts for whole seconds.
    roundsRewritesMs: 1_000,
    // Counters share leases, and one that is more than a day ahead of the clock gets none.
    surplusMs: (wantedMs, { tokenRetentionMs }) =>
      wantedMs > 86_400_000 ? Infinity : tokenRetentionMs * 0.1,
  },
  async login(_, after) {
    // All users of a server need a password, or none.
    const { port, stop } = await startEtcd("etcd-3.5", { args: ["--bcrypt-cost", "4"] });
    after(stop);
    const clientOf = (options: Partial<IOptions>): Etcd3 => {
      const client = new Etcd3({ hosts: `http://127.0.0.1:${port}`, ...options });
      after(() => client.close());
      return client;
    };
    const [password = ""] = PASSWORDS;
    const root = { username: "root", password };
    const locks = { username: "locks", password };
    const admin = clientOf({});
    for (const who of [root, locks]) {
      await admin.auth.userAdd({ name: who.username, password });
      await admin.auth.userGrantRole({ user: who.username, role: "root" });
    }
    await admin.auth.authEnable();
    const owner = clientOf({ auth: root });
    return {
      backends: [etcd(clientOf({ auth: locks }))],
      url: `etcd://locks@127.0.0.1:${port}`,
      accept: (accepted) => owner.auth.userChangePassword({ name: "locks", password: accepted }),
      use: (next) => Object.assign(locks, { password: next }),
    };
  },
  example: { packages: ["etcd3"], addresses: /127\.0\.0\.1:2379/g, servers: 1 },
};

export const stores: readonly Store[] = [
  { ...newest, isCore: true },
  { ...newest, server: "etcd-3.4", lists: ["conformance", "faults"], only: "the server" },
  { ...newest, server: "etcd-forky", lists: ["conformance", "faults"], only: "the server" },
];

export const optionTable: OptionTable = {
  adapter: etcd,
  trials: {
    ...NAME_TRIALS,
    ...LOGIN_TRIALS,
    ...TLS_TRIALS,
    // etcd3 can't turn verification off, so `false` is rejected.
    "tls.rejectUnauthorized": [access("tls.rejectUnauthorized=true")],
    prefix: [same("prefix=ql"), other("prefix=shop")],
  },
};
