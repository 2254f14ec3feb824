// A process whose job blocks the event loop under a lock. Its argument says how. It prints a line of JSON
// when the job starts, and another when it finishes.
import { renameSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createLocker } from "../../../dist/index.js";
import { loadConfig } from "../../../dist/config/index.js";
import { createJobs } from "../../../dist/jobs/index.js";

const { urls, client, call = "withLock", blockMs, ttlMs, maxBlockMs, release } = JSON.parse(process.argv[2]);
const say = (what) => console.log(JSON.stringify({ ...what, atMs: Date.now() }));

/** The user's own client at a URL, instead of that of a configuration. */
const CLIENTS = {
  async ioredis(url) {
    const { redis } = await import("../../../dist/backends/redis.js");
    const { Redis } = await import("ioredis");
    return redis(new Redis(url, { lazyConnect: true }));
  },
  async cluster(url) {
    const { redis } = await import("../../../dist/backends/redis.js");
    const { Cluster } = await import("ioredis");
    return redis(new Cluster([url], { lazyConnect: true }), { durable: true });
  },
  async "node-redis"(url) {
    const { redis } = await import("../../../dist/backends/redis.js");
    const { createClient } = await import("redis");
    return redis(createClient({ url }));
  },
  async pg(url) {
    const { postgres } = await import("../../../dist/backends/postgres.js");
    const { default: pg } = await import("pg");
    return postgres(new pg.Pool({ connectionString: url }));
  },
  async mysql2(url) {
    const { mysql } = await import("../../../dist/backends/mysql.js");
    const { createPool } = await import("mysql2");
    return mysql(createPool(url.replace("mariadb:", "mysql:")));
  },
  async mongodb(url) {
    const { mongodb } = await import("../../../dist/backends/mongodb.js");
    const { MongoClient } = await import("mongodb");
    return mongodb(new MongoClient(url));
  },
  async etcd3(url) {
    const { etcd } = await import("../../../dist/backends/etcd.js");
    const { Etcd3 } = await import("etcd3");
    return etcd(new Etcd3({ hosts: url.replace("etcd:", "http:") }));
  },
  async memjs(url) {
    const { memcached } = await import("../../../dist/backends/memcached.js");
    const { Client } = await import("memjs");
    return memcached(Client.create(new URL(url).host));
  },
  async zookeeper(url) {
    const { zookeeper } = await import("../../../dist/backends/zookeeper.js");
    const { createClient } = await import("node-zookeeper-client");
    return zookeeper(createClient(new URL(url).host));
  },
  async consul(url) {
    const { consul } = await import("../../../dist/backends/consul.js");
    return consul(url.replace("consul:", "http:"));
  },
  async sqlite(url) {
    const { sqlite } = await import("../../../dist/backends/sqlite.js");
    const { default: Database } = await import("libsql");
    return sqlite(new Database(url.replace("sqlite:", "")));
  },
  /** Another thread cannot ask for the password. */
  async password(url) {
    const { postgres } = await import("../../../dist/backends/postgres.js");
    const { default: pg } = await import("pg");
    const { hostname: host, port, username: user, password, pathname } = new URL(url);
    return postgres(new pg.Pool({ host, port, user, database: pathname.slice(1), password: () => password }));
  },
};

const config = client === undefined ? await loadConfig({ file: false, env: {}, backends: urls }) : undefined;
const backends = config?.options.backends ?? (await Promise.all(urls.map(CLIENTS[client])));
const locker = createLocker({ backends, ttlMs, maxBlockMs });
const warnings = [];
locker.on("warning", ({ message: text }) => warnings.push(text));

function job(lease) {
  const { signal } = lease;
  say({ event: "begins" });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockMs);
  say({ event: "ends", isHeld: lease.remainingMs > 0, isAborted: signal.aborted });
}

/** The promise is about a lease that has lasted a few seconds. */
async function jobAfterDeployment(lease) {
  await sleep(4_000);
  renameSync(release, `${release}.removed`);
  job(lease);
}

const calls = {
  withLock: () =>
    locker.withLock("job", { waitMs: 10_000 }, release === undefined ? job : jobAfterDeployment),
  runOnce: () => createJobs(locker).runOnce("job", { everyMs: 3_600_000 }, ({ lease }) => job(lease)),
  runAsLeader: () => locker.runAsLeader("job", {}, job),
};
const outcome = await calls[call]().then(
  () => ({ code: "ok" }),
  ({ code, message }) => ({ code, message }),
);
// The warning comes with the next turn of the event loop.
await sleep(300);
await locker.close();
await config?.close();
say({ event: "closed", ...outcome, warnings });
process.exit();
