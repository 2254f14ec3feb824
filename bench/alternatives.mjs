/**
 * The lock that the users of each store would pick instead of quorum-lock, tuned for speed: prepared
 * statements, persistent connections, and a connection for each concurrent lock. A lock that is not granted
 * or not released throws, so a broken alternative cannot look fast.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";

/** Acquires a free key and releases it. @typedef {(key: string) => Promise<unknown>} Cycle */

/**
 * @typedef {object} Context
 * @property {(close: () => unknown) => void} after
 * @property {number} atOnce how many cycles will run concurrently
 */

/**
 * Connects, and returns each alternative by name. @typedef {(url: URL, context: Context) =>
 * Promise<Record<string, Cycle>>} Open
 */

const OWNER = "me";
const TTL_SECONDS = 10;

/** @type {Open} */
export async function redisLocks(url, { after, atOnce }) {
  const { Redis } = await import("ioredis");
  const { Mutex } = await import("redis-semaphore");
  const client = new Redis(url.href, { enableAutoPipelining: atOnce > 1 });
  after(() => client.disconnect());
  return {
    async "redis-semaphore's `Mutex`"(key) {
      const mutex = new Mutex(client, key, { refreshInterval: 0, acquireAttemptsLimit: 1 });
      await mutex.acquire();
      await mutex.release();
    },
  };
}

/** @type {Open} */
export async function postgresLocks(url, { after, atOnce }) {
  const { default: pg } = await import("pg");
  const pool = new pg.Pool({ connectionString: url.href, max: atOnce, idleTimeoutMillis: 0 });
  after(() => pool.end());
  await pool.query("CREATE TABLE IF NOT EXISTS plain (key text PRIMARY KEY, owner text NOT NULL)");
  const insert = { name: "insert", text: "INSERT INTO plain VALUES ($1, $2) ON CONFLICT DO NOTHING" };
  const remove = { name: "remove", text: "DELETE FROM plain WHERE key = $1 AND owner = $2" };
  const lock = { name: "lock", text: "SELECT pg_try_advisory_lock(hashtextextended($1, 0)) AS ok" };
  const unlock = { name: "unlock", text: "SELECT pg_advisory_unlock(hashtextextended($1, 0)) AS ok" };
  return {
    async "insert and delete a row"(key) {
      assert.equal((await pool.query({ ...insert, values: [key, OWNER] })).rowCount, 1);
      assert.equal((await pool.query({ ...remove, values: [key, OWNER] })).rowCount, 1);
    },
    async "advisory lock"(key) {
      const client = await pool.connect();
      try {
        assert.ok((await client.query({ ...lock, values: [key] })).rows[0].ok);
        assert.ok((await client.query({ ...unlock, values: [key] })).rows[0].ok);
      } finally {
        client.release();
      }
    },
  };
}

/** @type {Open} */
export async function mysqlLocks(url, { after, atOnce }) {
  const { createPool } = await import("mysql2/promise");
  // `trace` captures a stack trace for every query.
  const pool = createPool({ uri: url.href, connectionLimit: atOnce, trace: false });
  after(() => pool.end());
  await pool.query(
    "CREATE TABLE IF NOT EXISTS plain (k varchar(200) PRIMARY KEY, owner varchar(64) NOT NULL)",
  );
  return {
    async "insert and delete a row"(key) {
      const [inserted] = await pool.execute("INSERT IGNORE INTO plain VALUES (?, ?)", [key, OWNER]);
      const [deleted] = await pool.execute("DELETE FROM plain WHERE k = ? AND owner = ?", [key, OWNER]);
      assert.equal(inserted.affectedRows, 1);
      assert.equal(deleted.affectedRows, 1);
    },
    async "`GET_LOCK`"(key) {
      const connection = await pool.getConnection();
      try {
        const [[locked]] = await connection.execute("SELECT GET_LOCK(?, 0) AS ok", [key]);
        const [[released]] = await connection.execute("SELECT RELEASE_LOCK(?) AS ok", [key]);
        assert.equal(locked.ok, 1);
        assert.equal(released.ok, 1);
      } finally {
        connection.release();
      }
    },
  };
}

/** @type {Open} */
export async function mongodbLocks(url, { after, atOnce }) {
  const { MongoClient } = await import("mongodb");
  const client = new MongoClient(url.href, { directConnection: true, maxPoolSize: atOnce });
  after(() => client.close());
  const cycleWith = (writeConcern) => {
    const locks = client.db("plain").collection("locks", { writeConcern });
    return async (key) => {
      await locks.insertOne({ _id: key, owner: OWNER });
      assert.equal((await locks.deleteOne({ _id: key, owner: OWNER })).deletedCount, 1);
    };
  };
  return {
    // Our adapter waits for the journal too.
    "insert and delete, journaled": cycleWith({ w: 1, journal: true }),
    "insert and delete, not journaled": cycleWith({ w: 1, journal: false }),
  };
}

/** @type {Open} */
export async function etcdLocks(url, { after }) {
  const { Etcd3 } = await import("etcd3");
  const client = new Etcd3({ hosts: `http://${url.host}` });
  after(() => client.close());
  return {
    "etcd3's `lock()`": async (key) => (await client.lock(key).ttl(TTL_SECONDS).acquire()).release(),
  };
}

/** @type {Open} */
export async function consulLocks(url, { after }) {
  const agent = new Agent({ keepAlive: true });
  after(() => agent.destroy());
  const put = async (path, body) => {
    const sent = request(`http://${url.host}/v1/${path}`, { method: "PUT", agent }).end(body);
    const [response] = await once(sent, "response");
    return JSON.parse(await text(response));
  };
  // All locks share one session, which outlasts the measurement.
  const { ID: session } = await put("session/create", JSON.stringify({ TTL: "600s" }));
  return {
    async "KV acquire and release, one session"(key) {
      assert.equal(await put(`kv/${key}?acquire=${session}`, OWNER), true);
      assert.equal(await put(`kv/${key}?release=${session}`, OWNER), true);
    },
  };
}

/** @type {Open} */
export async function zookeeperLocks(url, { after }) {
  const { default: zookeeper } = await import("node-zookeeper-client");
  const client = zookeeper.createClient(url.host);
  after(() => client.close());
  const connected = once(client, "connected");
  client.connect();
  await connected;
  const create = promisify(client.create.bind(client));
  const remove = promisify(client.remove.bind(client));
  return {
    async "ephemeral node"(key) {
      await create(`/${key}`, Buffer.from(OWNER), zookeeper.CreateMode.EPHEMERAL);
      await remove(`/${key}`);
    },
  };
}

/** @type {Open} */
export async function memcachedLocks(url, { after }) {
  const { Client } = await import("memjs");
  const client = Client.create(url.host, { retries: 0, timeout: 5 });
  after(() => client.close());
  return {
    async "`add`, `get`, `delete`"(key) {
      assert.ok(await client.add(key, OWNER, { expires: TTL_SECONDS }));
      // Without this check, a holder whose lock has expired would delete the lock of the next holder.
      assert.equal(String((await client.get(key)).value), OWNER);
      assert.ok(await client.delete(key));
    },
  };
}

/** @type {Open} */
export async function sqliteLocks(url, { after }) {
  const { default: Database } = await import("libsql");
  const database = new Database(`${url.pathname}.plain`);
  after(() => database.close());
  // Our adapter uses the same settings.
  database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL");
  database.exec("CREATE TABLE IF NOT EXISTS plain (key TEXT PRIMARY KEY, owner TEXT NOT NULL)");
  const insert = database.prepare("INSERT INTO plain VALUES (?, ?) ON CONFLICT DO NOTHING");
  const remove = database.prepare("DELETE FROM plain WHERE key = ? AND owner = ?");
  return {
    async "insert and delete a row"(key) {
      assert.equal(insert.run(key, OWNER).changes, 1);
      assert.equal(remove.run(key, OWNER).changes, 1);
    },
  };
}
