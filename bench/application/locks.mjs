/**
 * The locks that an application can wrap around its work. Each is imported on demand, so a process pays only
 * for its own.
 */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { DELETE_OWN, openLibrary, OURS, RETRY_MS } from "../libraries.mjs";

/** @typedef {{ kind: keyof typeof CONNECT, url: string }} Server */

/**
 * @typedef {{ library: string, servers: readonly Server[], waitMs: number, pipelining: boolean,
 *   commandTimeout?: number }} Settings
 */

/**
 * `using` takes a mutex. A lock has `usingAll`, `usingPermit`, `reading` and `writing` if a case needs them.
 * @typedef {Record<string, (...args: any[]) => Promise<unknown>>} Lock
 */

export const ADVISORY = "advisory lock";
export const LEASE_ROW = "lease row";
export const VERROU = "@verrou/core";
export const ETCD3 = "etcd3's `lock()`";
export const BARE_MAJORITY = "bare majority lock";

/** The TTL of the other locks. It outlasts every call, so that none of them needs a renewal. */
const TTL_SECONDS = 30;
/** An advisory lock occupies a connection, so every caller needs one. */
const POOL_SIZE = 128;

const CONNECT = {
  async redis(url, { pipelining, commandTimeout }) {
    const { Redis } = await import("ioredis");
    const client = new Redis(url.href, { enableAutoPipelining: pipelining, commandTimeout });
    // A server that hangs fails the handshake. Failed commands reject by themselves.
    return client.on("error", () => undefined);
  },
  async postgres(url, { library, waitMs }) {
    const { default: pg } = await import("pg");
    return new pg.Pool({
      connectionString: url.href,
      idleTimeoutMillis: 0,
      ...(library === ADVISORY && { max: POOL_SIZE, lock_timeout: waitMs }),
    });
  },
  async etcd(url) {
    const { Etcd3 } = await import("etcd3");
    return new Etcd3({ hosts: `http://${url.host}` });
  },
  async memcached(url) {
    const { Client } = await import("memjs");
    return Client.create(url.host, { retries: 0, timeout: 20, conntimeout: 20 });
  },
};

/** @param {Settings} settings @returns {Promise<Lock>} */
export async function openLock(settings) {
  const { library, servers, waitMs } = settings;
  const clients = await Promise.all(servers.map(({ kind, url }) => CONNECT[kind](new URL(url), settings)));

  switch (library) {
    case OURS:
      return quorumLock(clients, settings);
    case ADVISORY:
      return advisoryLock(clients[0]);
    case LEASE_ROW:
      return leaseRow(clients[0]);
    case VERROU:
      return verrouLock(clients[0]);
    case ETCD3:
      return { using: (key, job) => clients[0].lock(key).ttl(TTL_SECONDS).do(job) };
    case BARE_MAJORITY:
      return bareMajorityLock(clients, settings);
    default:
      return openLibrary(library, clients, { ttlMs: TTL_SECONDS * 1_000, waitMs, redlockRetryMs: RETRY_MS });
  }
}

async function quorumLock(clients, { servers, waitMs }) {
  const { createLocker } = await import("../../dist/lib/index.js");
  const backendOf = async ({ kind }, i) =>
    (await import(`../../dist/lib/backends/${kind}.js`))[kind](clients[i]);
  const locker = createLocker({ backends: await Promise.all(servers.map(backendOf)), waitMs });

  // An application keeps these objects, and they remember things between calls.
  const semaphores = {};
  const readWriteLocks = {};
  const readWriteLock = (key) => (readWriteLocks[key] ??= locker.readWriteLock(key));
  return {
    using: (key, job) => locker.withLock(key, job),
    usingAll: (keys, job) => locker.withLock(keys, job),
    usingPermit: (key, permits, job) =>
      (semaphores[key] ??= locker.semaphore(key, { permits })).withPermit(job),
    reading: (key, job) => readWriteLock(key).withRead(job),
    writing: (key, job) => readWriteLock(key).withWrite(job),
  };
}

function advisoryLock(pool) {
  const call = (client, name, key) =>
    client.query({ name, text: `SELECT ${name}(hashtextextended($1, 0)) AS ok`, values: [key] });
  const holding = (lock, unlock) => async (key, job) => {
    const client = await pool.connect();
    try {
      await call(client, lock, key);
      await job();
      assert.ok((await call(client, unlock, key)).rows[0].ok);
    } finally {
      client.release();
    }
  };
  const using = holding("pg_advisory_lock", "pg_advisory_unlock");
  return { using, writing: using, reading: holding("pg_advisory_lock_shared", "pg_advisory_unlock_shared") };
}

async function leaseRow(pool) {
  await pool.query(
    "CREATE TABLE IF NOT EXISTS leases (key text PRIMARY KEY, owner text, expires timestamptz)",
  );
  const acquire = `INSERT INTO leases VALUES ($1, $2, now() + interval '${TTL_SECONDS} seconds')
    ON CONFLICT (key) DO UPDATE SET owner = $2, expires = excluded.expires WHERE leases.expires < now()`;
  const release = "DELETE FROM leases WHERE key = $1 AND owner = $2";
  return {
    async using(key, job) {
      const values = [key, randomUUID()];
      assert.equal((await pool.query({ name: "acquire", text: acquire, values })).rowCount, 1);
      await job();
      assert.equal((await pool.query({ name: "release", text: release, values })).rowCount, 1);
    },
  };
}

/** A row with an expiry for each lock, through Verrou's Kysely driver. */
async function verrouLock(pool) {
  const { Kysely, PostgresDialect } = await import("kysely");
  const { LockFactory } = await import("@verrou/core");
  const { kyselyStore } = await import("@verrou/core/drivers/kysely");
  const connection = new Kysely({ dialect: new PostgresDialect({ pool }) });
  const locks = new LockFactory(kyselyStore({ connection }).factory());
  return {
    using: async (key, job) => assert.ok((await locks.createLock(key, TTL_SECONDS * 1_000).run(job))[0]),
  };
}

/** The least that each store needs for a lock. Both operations resolve to a truthy value if they succeed. */
const BARE_STORES = {
  redis: (client) => ({
    acquire: (key, owner) => client.set(key, owner, "EX", TTL_SECONDS, "NX"),
    release: (key, owner) => client.eval(DELETE_OWN, 1, key, owner),
  }),
  etcd(client) {
    // All locks share one lease, which outlasts the measurement.
    const lease = client.leaseClient.leaseGrant({ TTL: 600 }).then(({ ID }) => ID);
    const commit = async (condition, write) => (await condition.then(write).commit()).succeeded;
    return {
      acquire: (key, owner) =>
        commit(client.if(key, "Create", "==", 0), client.put(key).value(owner).lease(lease)),
      release: (key, owner) => commit(client.if(key, "Value", "==", owner), client.delete().key(key)),
    };
  },
  memcached: (client) => ({
    acquire: (key, owner) => client.add(key, owner, { expires: TTL_SECONDS }),
    release: async (key, owner) => String((await client.get(key)).value) === owner && client.delete(key),
  }),
};

/**
 * Asks every server and waits for a majority. It has no token or renewal, and retries like the other
 * libraries that poll.
 */
function bareMajorityLock(clients, { servers, waitMs }) {
  const stores = servers.map(({ kind }, i) => BARE_STORES[kind](clients[i]));
  let lastReleases = [];

  /** Resolves to false if the key is held. */
  async function tryUsing(key, job) {
    const owner = randomUUID();
    const acquires = stores.map(({ acquire }) => acquire(key, owner));
    const hasWon = await hasMajority(acquires);
    if (hasWon) await job();

    lastReleases = stores.map(({ release }, i) =>
      acquires[i].then((isGranted) => isGranted && release(key, owner)),
    );
    if (hasWon) assert.ok(await hasMajority(lastReleases));
    return hasWon;
  }

  return {
    async using(key, job) {
      const until = performance.now() + waitMs;
      while (!(await tryUsing(key, job))) {
        if (performance.now() >= until) throw new Error(`${key} is held`);
        await sleep(RETRY_MS * (0.5 + Math.random()));
      }
    },
    /** Waits for the slowest server to catch up. */
    drain: () => Promise.all(lastReleases),
  };
}

/** Resolves as soon as a majority of the votes agree. */
function hasMajority(votes) {
  const counts = { true: 0, false: 0 };
  return new Promise((resolve, reject) => {
    const count = (isGranted) => ++counts[isGranted] > votes.length / 2 && resolve(isGranted);
    for (const vote of votes) vote.then(Boolean).then(count, reject);
  });
}
