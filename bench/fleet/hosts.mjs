/**
 * One host of a fleet, for each library. `lock` and `permit` run a job under that kind of lock.
 * A host lacks the methods that its library has no equivalent for.
 */
import { openLocker } from "../../dist/lib/config/index.js";

export const OURS = "quorum-lock";
export const POLLING = "quorum-lock, polling";
export const PERMITS = 50;
/** The same for every library that has such an option. */
const WAIT_MS = 20_000;

export const HOSTS = {
  async [OURS](urls, label) {
    const locker = await openLocker({ backends: urls, file: false, label, waitMs: WAIT_MS });
    // Failed calls are counted instead.
    locker.on("warning", () => undefined);
    await locker.admin.bootstrap();
    await locker.withLock(label, () => undefined);
    let semaphore;
    return {
      lock: (key, job) => locker.withLock(key, job),
      permit: (key, job) => (semaphore ??= locker.semaphore(key, { permits: PERMITS })).withPermit(job),
    };
  },

  /** On etcd, as on a store without a wait queue. */
  async [POLLING]([url], label) {
    const [{ Etcd3 }, { createLocker }, { etcd }] = await Promise.all([
      import("etcd3"),
      import("../../dist/lib/index.js"),
      import("../../dist/lib/backends/etcd.js"),
    ]);
    const backend = etcd(new Etcd3({ hosts: url.replace("etcd:", "http:") }));
    const open = (deployment) =>
      new Proxy(backend.open(deployment), {
        get: (store, name) => (name === "wakeUps" ? undefined : (store[name]?.bind?.(store) ?? store[name])),
      });
    const locker = createLocker({ backends: [{ ...backend, open }], label, waitMs: WAIT_MS });
    locker.on("warning", () => undefined);
    await locker.withLock(label, () => undefined);
    return { lock: (key, job) => locker.withLock(key, job) };
  },

  async "advisory lock"([url]) {
    const { default: pg } = await import("pg");
    const client = new pg.Client(url);
    await client.connect();
    const call = (name, key) =>
      client.query({ name, text: `SELECT pg_advisory_${name}(hashtext($1))`, values: [key] });
    return {
      lock: (key, job) =>
        call("lock", key)
          .then(job)
          .then(() => call("unlock", key)),
    };
  },

  async GET_LOCK([url]) {
    const { createConnection } = await import("mysql2/promise");
    const client = await createConnection(url);
    return {
      lock: (key, job) =>
        client
          .execute("SELECT GET_LOCK(?, 3600)", [key])
          .then(job)
          .then(() => client.execute("SELECT RELEASE_LOCK(?)", [key])),
    };
  },

  "redis-semaphore": redisSemaphore,

  /** etcd3's lock doesn't wait, so its election stands in. */
  async "etcd3's election"([url], label) {
    const { Etcd3 } = await import("etcd3");
    const client = new Etcd3({ hosts: url.replace("etcd:", "http:") });
    await client.get(label);
    const lead = (key) => client.election(key, 10).campaign(label).wait();
    return { lock: (key, job) => lead(key).then((campaign) => job().then(() => campaign.resign())) };
  },
};

async function redisSemaphore(urls) {
  const { Redis } = await import("ioredis");
  const { RedlockMutex, RedlockSemaphore } = await import("redis-semaphore");
  const clients = urls.map((url) => new Redis(url));
  await Promise.all(clients.map((client) => client.ping()));
  const options = { acquireTimeout: WAIT_MS };
  const under = (lock, job) =>
    lock
      .acquire()
      .then(job)
      .then(() => lock.release());
  return {
    lock: (key, job) => under(new RedlockMutex(clients, key, options), job),
    permit: (key, job) => under(new RedlockSemaphore(clients, key, PERMITS, options), job),
  };
}
