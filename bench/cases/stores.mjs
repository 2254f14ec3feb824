/**
 * One server of each store: quorum-lock beside the locks that the store's users would pick instead, in round
 * trips and in locks per second.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createLocker } from "../../dist/lib/index.js";
import { loadConfig } from "../../dist/lib/config/index.js";
import * as alternatives from "../alternatives.mjs";
import { compare, measure } from "../measure.mjs";
import { startRoundTripCounter } from "../round-trips.mjs";

/** @typedef {import("../tools.mjs").Tools} Tools */

const OURS = "quorum-lock";
const AT_ONCE = [1, 32];
/** Lets V8 and ZooKeeper's JVM compile the hot code, and fills the connection pools. */
const WARM_UP_MS = 1_500;
const TURN_MS = 300;
const ROUNDS = 7;
const RATE_COLUMNS = AT_ONCE.flatMap((n) => [`locks/s, ${n} at a time`, `ours ÷ theirs, ${n} at a time`]);

const server = (name) => (tools) => tools.startServer(name);

const STORES = {
  Redis: { start: async (tools) => (await tools.startRedises(1))[0], open: alternatives.redisLocks },
  PostgreSQL: { start: server("postgres"), open: alternatives.postgresLocks },
  MySQL: { start: server("mysql-8.4"), open: alternatives.mysqlLocks },
  MariaDB: { start: server("mariadb"), open: alternatives.mysqlLocks },
  MongoDB: { start: server("mongodb-8"), open: alternatives.mongodbLocks },
  etcd: { start: server("etcd-3.5"), open: alternatives.etcdLocks },
  Consul: { start: server("consul"), open: alternatives.consulLocks },
  ZooKeeper: { start: server("zookeeper"), open: alternatives.zookeeperLocks },
  memcached: { start: (tools) => tools.startMemcached(), open: alternatives.memcachedLocks },
  SQLite: { start: sqliteFile, open: alternatives.sqliteLocks },
};

/** @param {Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function stores(tools) {
  const rows = [];
  for (const [name, store] of Object.entries(STORES)) {
    // Each server stops before the next one starts, so its background work cannot slow down another store.
    const ofStore = await tools.scope(() => measureStore(store, tools));
    rows.push(...ofStore.map((row) => [name, ...row]));
    tools.progress(name);
  }
  return {
    columns: ["store", "lock", "round trips, known key", "round trips, new key", ...RATE_COLUMNS],
    rows,
  };
}

/** One row for quorum-lock, and one for each alternative. */
async function measureStore({ start, open }, tools) {
  const started = await start(tools);
  const rates = await tools.scope(() => measureRates(started, open, tools));
  const trips = started.port === undefined ? {} : await measureRoundTrips(started, open, tools);

  return Object.keys(rates).map((name) => [
    name,
    trips[name]?.knownKey ?? null,
    trips[name]?.newKey ?? null,
    ...rates[name],
  ]);
}

/** Resolves to each lock's cells for the rate columns. Every cycle takes a new key. */
async function measureRates(started, open, { quick, after }) {
  const url = new URL(started.url);
  const ours = await openOurs(url, after);
  const names = new Set();
  const turns = {};
  for (const atOnce of AT_ONCE.toReversed()) {
    const cycles = { [OURS]: ours, ...(await open(url, { after, atOnce })) };
    const run = (cycle, ms) => measure((number) => cycle(`key-${number}`), { ms: quick ? 50 : ms, atOnce });

    // The highest concurrency comes first, because it warms up the fastest. The others find the code
    // compiled.
    const warmUpMs = atOnce === AT_ONCE.at(-1) ? WARM_UP_MS : TURN_MS;
    for (const [name, cycle] of Object.entries(cycles)) {
      await run(cycle, warmUpMs);
      names.add(name);
      turns[`${name}, ${atOnce}`] = () => run(cycle, TURN_MS);
    }
  }
  const { summary, ratio } = await compare(turns, { rounds: quick ? 1 : ROUNDS, warmUp: false });

  const cellsOf = (name) =>
    AT_ONCE.flatMap((atOnce) => [
      summary(`${name}, ${atOnce}`, "perSecond"),
      name === OURS ? null : ratio(`${OURS}, ${atOnce}`, `${name}, ${atOnce}`, "perSecond"),
    ]);
  return Object.fromEntries([...names].map((name) => [name, cellsOf(name)]));
}

/** The same locks again, through a proxy that counts their round trips. */
async function measureRoundTrips(started, open, tools) {
  const { quick, after } = tools;
  const { port, count } = await startRoundTripCounter(started, tools);
  const url = new URL(started.url);
  url.port = port;
  const cycles = { [OURS]: await openOurs(url, after), ...(await open(url, { after, atOnce: 1 })) };

  const samples = quick ? 1 : 3;
  const trips = {};
  for (const [i, [name, cycle]] of Object.entries(cycles).entries()) {
    // This also connects and prepares statements, which is not part of a lock's cost.
    await cycle(`known-${i}`);
    trips[name] = {
      knownKey: await count(() => cycle(`known-${i}`), samples),
      newKey: await count((sample) => cycle(`new-${i}-${sample}`), samples),
    };
  }
  return trips;
}

/** Our cycle with default settings, on a backend that has already granted a lock. */
async function openOurs(url, after) {
  const config = await loadConfig({ file: false, env: {}, backends: [url.href] });
  after(() => config.close());
  const locker = createLocker(config.options);
  after(() => locker.close());
  await locker.admin.bootstrap();
  await locker.withLock("first", () => undefined);
  return async (key) => (await locker.acquire(key)).release();
}

/** @param {Tools} tools */
function sqliteFile({ after }) {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-bench-"));
  after(() => rmSync(folder, { recursive: true, force: true }));
  return { url: `sqlite:${folder}/locks.db` };
}
