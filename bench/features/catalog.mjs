/** Every feature, and what its users would otherwise use. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { postgresGuard } from "../../dist/lib/guard/postgres.js";
import { redisGuard } from "../../dist/lib/guard/redis.js";
import { scanEverywhere, setEverywhere } from "./bare.mjs";

/**
 * @typedef {object} Scene
 * @property {number} size
 * @property {readonly string[]} urls of three Redis servers
 * @property {readonly import("ioredis").Redis[]} clients
 * @property {import("pg").Pool} [pool]
 * @property {() => Promise<import("../../dist/lib/index.js").Locker>} newLocker
 * @property {(options?: object) => Promise<import("../libraries.mjs").Library>} newPeer
 */

/**
 * `ours` and `theirs` prepare the servers, in that order, and resolve to the operation that is timed. It
 * rejects unless it has the outcome that the feature's name says. `rival` is a library if `newPeer` is used.
 * @typedef {(scene: Scene) => Promise<() => Promise<unknown>>} Side
 * @typedef {{ size: number, unit: string, rival: string, needsPostgres?: true, pipelinesTheirs?: true,
 *   ours: Side, theirs: Side }} Feature
 */

const CLI = fileURLToPath(new URL("../../dist/bin/main.js", import.meta.url));
const BARE_COMMAND = fileURLToPath(new URL("bare-command.mjs", import.meta.url));
const UPDATE = "UPDATE data SET n = n + 1";
const INCREMENT = "return redis.call('INCR', KEYS[1])";
/** Outlasts a measurement. */
const LONG_MS = 600_000;

/**
 * Without ioredis's pipelining, each of their commands is a write to a socket. Their time would then depend
 * on how the kernel schedules the servers, and could double from one round to the next.
 */
const CALLS = { size: 10, unit: "calls at once", pipelinesTheirs: true };
const KEYS = { size: 10, unit: "keys" };
const PERMITS = { size: 10, unit: "permits" };
const LOCKS = { size: 1_000, unit: "locks" };

const nothing = async () => undefined;
const each = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const all = (count, call) => Promise.all(each(count, call));
let keys = 0;
const newKey = () => `order:${process.pid}:${keys++}`;

/** A side that makes `size` calls at once, each with a new key. */
const atOnce = (open, call) => async (scene) => {
  const subject = await scene[open]();
  return () => all(scene.size, () => call(subject, newKey()));
};
const plainLocks = atOnce("newPeer", (peer, key) => peer.using(key, nothing));

/** @type {Readonly<Record<string, Feature>>} */
export const FEATURES = {
  "`withLock`": {
    ...CALLS,
    rival: "redlock",
    ours: atOnce("newLocker", (locker, key) => locker.withLock(key, nothing)),
    theirs: plainLocks,
  },

  "a minimum hold of a minute": {
    ...CALLS,
    rival: "`SET NX`",
    ours: atOnce("newLocker", async (locker, key) =>
      assert.ok(await locker.tryWithLock(key, { minHoldMs: 60_000 }, nothing)),
    ),
    async theirs({ clients, size }) {
      return () => all(size, () => setEverywhere(clients, newKey()));
    },
  },

  "the last free permit": {
    ...PERMITS,
    rival: "redis-semaphore",
    async ours({ newLocker, size: permits }) {
      const locker = await ourPermitsTaken(newLocker, { permits, taken: permits - 1 });
      // A semaphore that is kept would remember which permit was free.
      return () => locker.semaphore("ours", { permits }).withPermit(nothing);
    },
    async theirs({ newPeer, size: permits }) {
      const peer = await theirPermitsTaken(newPeer, { permits, taken: permits - 1 });
      return () => peer.usingPermit("theirs", permits, nothing);
    },
  },

  "a refused permit": {
    ...PERMITS,
    rival: "redis-semaphore",
    async ours({ newLocker, size: permits }) {
      const locker = await ourPermitsTaken(newLocker, { permits, taken: permits });
      const semaphore = locker.semaphore("ours", { permits });
      return async () => assert.equal(await semaphore.tryAcquire(), undefined);
    },
    async theirs({ newPeer, size: permits }) {
      const peer = await theirPermitsTaken(newPeer, { permits, taken: permits });
      return async () => assert.equal(await peer.enter("theirs", permits), false);
    },
  },

  "`withRead`": {
    ...CALLS,
    rival: "redlock",
    ours: atOnce("newLocker", (locker, name) => locker.readWriteLock(name).withRead(nothing)),
    theirs: plainLocks,
  },

  "`withWrite`": {
    ...CALLS,
    rival: "redlock",
    ours: atOnce("newLocker", (locker, name) => locker.readWriteLock(name).withWrite(nothing)),
    theirs: plainLocks,
  },

  "a reentrant lock": {
    size: 2,
    unit: "levels",
    rival: "redlock",
    async ours({ newLocker, size }) {
      const locker = await newLocker();
      const nest = (key, levels) =>
        locker.withLock(key, { reentrant: true }, () => levels > 1 && nest(key, levels - 1));
      return () => nest(newKey(), size);
    },
    async theirs({ newPeer }) {
      const peer = await newPeer();
      return () => peer.using(newKey(), nothing);
    },
  },

  "each candidate leads once": {
    size: 3,
    unit: "lockers",
    rival: "redis-semaphore",
    async ours({ newLocker, size }) {
      const lockers = await all(size, () => newLocker());
      function leadOnce(locker, name) {
        const stop = new AbortController();
        return locker.runAsLeader(name, { signal: stop.signal }, () => stop.abort());
      }
      // Under the same name, a former leader would pause for a second to let others have a turn.
      return () => {
        const name = newKey();
        return Promise.all(lockers.map((locker) => leadOnce(locker, name)));
      };
    },
    async theirs({ newPeer, size }) {
      const peer = await newPeer({ waitMs: LONG_MS });
      return () => all(size, () => peer.using("theirs", nothing));
    },
  },

  "`isLocked`": {
    ...CALLS,
    rival: "`GET`",
    ours: atOnce("newLocker", async (locker, key) => assert.equal(await locker.isLocked(key), false)),
    async theirs({ clients, size }) {
      return () => all(size, () => Promise.all(clients.map((client) => client.get(newKey()))));
    },
  },

  "`admin.list`": {
    ...LOCKS,
    rival: "`SCAN` and a script",
    async ours({ newLocker, size }) {
      const locker = await withLocksTaken(newLocker, size);
      return async () => {
        const reports = [];
        for await (const report of locker.admin.list({ limit: size })) reports.push(report);
        assert.equal(reports.length, size);
      };
    },
    async theirs({ clients, size }) {
      return async () => assert.ok((await scanEverywhere(clients)).length >= size);
    },
  },

  "a guarded write on Redis": {
    ...KEYS,
    rival: "no guard",
    async ours({ newLocker, size, clients: [client] }) {
      const lease = await (await newLocker()).acquire(each(size, newKey));
      const guard = redisGuard(client);
      return () => guard.eval(lease, INCREMENT, { keys: ["data"] });
    },
    async theirs({ clients: [client] }) {
      return () => client.eval(INCREMENT, 1, "data");
    },
  },

  "a guarded write on PostgreSQL": {
    ...KEYS,
    rival: "no guard",
    needsPostgres: true,
    async ours({ newLocker, size, pool }) {
      const lease = await (await newLocker()).acquire(each(size, newKey));
      const guard = postgresGuard(pool);
      await guard.createTable();
      await pool.query("CREATE TABLE data AS SELECT 0 AS n");
      return () => guard.transaction(lease, (transaction) => transaction.query(UPDATE));
    },
    async theirs({ pool }) {
      return () => pool.query(UPDATE);
    },
  },

  "`quorum-lock run -- true`": {
    ...KEYS,
    size: 1,
    rival: "a Node script",
    async ours({ urls, size }) {
      const options = () => each(size, () => `--key=${newKey()}`);
      return () => runNode(urls, [CLI, "run", ...options(), "--", "true"]);
    },
    async theirs({ urls, size }) {
      return () => runNode(urls, [BARE_COMMAND, "run", ...each(size, newKey)]);
    },
  },

  "`quorum-lock list`": {
    ...LOCKS,
    rival: "a Node script",
    async ours({ newLocker, urls, size }) {
      await withLocksTaken(newLocker, size);
      return () => runNode(urls, [CLI, "list", `--limit=${size}`]);
    },
    async theirs({ urls }) {
      return () => runNode(urls, [BARE_COMMAND, "list"]);
    },
  },
};

/** Resolves to another locker than the one that has the permits. */
async function ourPermitsTaken(newLocker, { permits, taken }) {
  const semaphore = (await newLocker()).semaphore("ours", { permits });
  await all(taken, () => semaphore.acquire());
  return newLocker();
}

async function theirPermitsTaken(newPeer, { permits, taken }) {
  const peer = await newPeer({ ttlMs: LONG_MS });
  for (let i = 0; i < taken; i++) assert.ok(await peer.enter("theirs", permits));
  return peer;
}

/** The locks are detached, so that nothing renews them during the measurement. */
async function withLocksTaken(newLocker, count) {
  const locker = await newLocker();
  const take = async () =>
    (await locker.acquire(newKey(), { ttlMs: LONG_MS, keepAlive: false })).detach({ mayEndEarly: true });
  for (let taken = 0; taken < count; taken += 100) await all(100, take);
  return locker;
}

/** Without this shell's variables, some of which slow down the start of Node. */
function runNode(urls, args) {
  const env = { PATH: process.env["PATH"], QUORUM_LOCK_BACKENDS: urls.join(",") };
  return promisify(execFile)(process.execPath, args, { env, maxBuffer: Infinity });
}
