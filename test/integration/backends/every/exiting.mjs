// A script that never closes its locker: `node exiting.mjs SCENARIO CLIENT URL [OTHER_URL...]`. It prints
// "done" at its end. CLIENT names one of `OWN_CLIENTS`, which gets the first URL, or is "config".
import { once } from "node:events";
import { loadConfig, openLocker } from "../../../../dist/config/index.js";
import { createLocker } from "../../../../dist/index.js";

const [scenario, client, url, ...others] = process.argv.slice(2);

const adapter = async (kind) => (await import(`../../../../dist/backends/${kind}.js`))[kind];

async function withNodeRedis(name) {
  const { createClient } = await import(name);
  return (await adapter("redis"))(createClient({ url }));
}

/** None of these clients connects by itself, so only the locker could keep the process alive. */
const OWN_CLIENTS = {
  async redis() {
    const { Redis } = await import("ioredis");
    return (await adapter("redis"))(new Redis(url, { lazyConnect: true }));
  },
  async "ioredis 5"() {
    const { Redis } = await import("ioredis-5");
    return (await adapter("redis"))(new Redis(url, { lazyConnect: true }));
  },
  "node-redis 5": () => withNodeRedis("redis-5"),
  "node-redis 6": () => withNodeRedis("redis"),
  async "a Cluster that refreshes its slots"() {
    const { Cluster } = await import("ioredis");
    const { hostname: host, port } = new URL(url);
    const cluster = new Cluster([{ host, port }], { lazyConnect: true, slotsRefreshInterval: 5_000 });
    return (await adapter("redis"))(cluster, { durable: true });
  },
  async postgres() {
    const { Pool } = await import("pg");
    return (await adapter("postgres"))(new Pool({ connectionString: url }));
  },
  async mysql() {
    const { createPool } = await import("mysql2/promise");
    return (await adapter("mysql"))(createPool(url));
  },
  async etcd() {
    const { Etcd3 } = await import("etcd3");
    return (await adapter("etcd"))(new Etcd3({ hosts: url.replace("etcd:", "http:") }));
  },
  async memcached() {
    const { Client } = await import("memjs");
    return (await adapter("memcached"))(Client.create(new URL(url).host));
  },
  async mongodb() {
    const { MongoClient } = await import("mongodb");
    return (await adapter("mongodb"))(new MongoClient(url));
  },
  consul: async () => (await adapter("consul"))(url.replace("consul:", "http:")),
  async zookeeper() {
    const { createClient } = await import("node-zookeeper-client");
    return (await adapter("zookeeper"))(createClient(new URL(url).host));
  },
  async sqlite() {
    const { default: Database } = await import("libsql");
    return (await adapter("sqlite"))(new Database(url.replace("sqlite:", "")));
  },
};

const settings = { file: false, env: {}, backends: [url, ...others] };
const opened = [];

async function newLocker() {
  const locker =
    client === "config"
      ? await openLocker(settings)
      : createLocker({ backends: [await OWN_CLIENTS[client]()] });
  opened.push(locker);
  return locker;
}

/** Lets the test act on the servers. */
async function pause() {
  console.log("paused");
  await once(process.stdin, "data");
  process.stdin.destroy();
}

/** Resolves after the second locker has waited for the first one's lock to expire. */
async function waitForLock(locker) {
  await locker.acquire("busy", { ttlMs: 300, keepAlive: false });
  await (await newLocker()).withLock("busy", () => undefined);
}

/** As the conformance suite does. */
async function useStoreWithoutLocker() {
  const { options } = await loadConfig(settings);
  const store = options.backends[0].open({
    list: { id: "single", servers: ["a"], durable: 1, quorum: 1 },
    maxValidityMs: 60_000,
    clockSkewMs: 500,
    quarantineMs: 60_000,
    tokenRetentionMs: 60_000,
    restartGuard: "on",
  });
  await store.read(["key"], { readOnly: true });
  await store.close();
}

const SCENARIOS = {
  async "every kind of call"() {
    await useStoreWithoutLocker();
    const locker = await newLocker();
    await locker.checkReadiness({ timeoutMs: 20_000 });
    await waitForLock(locker);
    await locker.admin.inspect("busy");

    // Nothing but the lease is left to keep the process alive.
    await once((await locker.acquire("expiring", { ttlMs: 300, keepAlive: false })).signal, "abort");
    void (await locker.acquire("released")).release();

    if (url.startsWith("mongodb:")) return;
    const closed = await newLocker();
    await new Promise((started) => void closed.withLock("stuck", () => new Promise(() => started())));
    await closed.close();
  },

  async "a forgotten lease, which is released once a warning names it"() {
    const locker = await newLocker();
    const lease = await locker.acquire("forgotten");
    await new Promise((resolve) =>
      locker.on("warning", ({ code, key }) => code === "LONG_HOLD" && key === "forgotten" && resolve()),
    );
    await lease.release();
  },

  async "a lock, and a change of the network before its release"() {
    const locker = await newLocker();
    await waitForLock(locker);
    const lease = await locker.acquire("released");
    await pause();
    await lease.release();
  },

  async "a wait and a lock"() {
    const locker = await newLocker();
    await waitForLock(locker);
    await locker.withLock("released", () => undefined);
  },
};

await SCENARIOS[scenario]();
// Its page says so: the driver's monitors have timers that can't be unreferenced.
if (url.startsWith("mongodb:")) await Promise.all(opened.map((locker) => locker.close()));
console.log("done");
