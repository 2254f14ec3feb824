/** Redis, etcd and memcached, each alone and as one quorum. */
import assert from "node:assert/strict";
import { openLocker } from "../../dist/lib/config/index.js";
import * as alternatives from "../alternatives.mjs";
import { summaryOf } from "../figures.mjs";
import { compare, measure } from "../measure.mjs";
import { repeat } from "../repeat.mjs";

/** @typedef {import("../tools.mjs").Tools} Tools */

const SERVERS = {
  Redis: async (tools) => (await tools.startRedises(1))[0],
  etcd: (tools) => tools.startServer("etcd-3.5"),
  memcached: (tools) => tools.startMemcached(),
};
const HEALTHY = "all three";
const AT_ONCE = [1, 32];
const WARM_UP_MS = 1_500;
const TURN_MS = 300;
const ROUNDS = 7;
/** A release can be this many times as fast as an acquire before the leases run out. */
const RELEASES_PER_ACQUIRE = 5;
/** The leases outlast the measurement, so that none needs a renewal. */
const LEASE = { ttlMs: 30_000, keepAlive: false };

/**
 * Times each operation with benchmark.js, one at a time.
 * @param {Tools} tools @returns {Promise<import("../tools.mjs").Table>}
 */
export async function mixedOperations(tools) {
  const urls = await startMembers(tools);
  const setups = {
    ...Object.fromEntries(Object.entries(urls).map(([name, url]) => [name, [url]])),
    [HEALTHY]: Object.values(urls),
  };

  const rows = [];
  for (const [name, backends] of Object.entries(setups)) {
    const times = await tools.scope(async () => timeOperations(await open(backends, tools), tools));
    rows.push([name, ...times.map(summaryOf)]);
    tools.progress(name);
  }
  return {
    columns: ["backends", "acquire, µs", "extend, µs", "release, µs"],
    rows,
  };
}

/**
 * Resolves to the samples of acquire, extend and release. benchmark.js can't await a setup, so each uses
 * the leases of the one before.
 */
async function timeOperations(locker, { quick }) {
  await measure((number) => cycleOf(locker)(`key-${number}`), { ms: quick ? 50 : WARM_UP_MS });

  const plan = quick ? { samples: 1, sampleMs: 50 } : { samples: ROUNDS, sampleMs: 150 };
  const leases = [];
  let keys = 0;
  const acquire = async () => leases.push(await locker.acquire(`timed-${keys++}`, LEASE));
  const acquiring = await repeat(acquire, plan);

  let turn = 0;
  const extending = await repeat(() => leases[turn++ % leases.length].extend(), plan);

  async function release() {
    if (leases.length > 0) assert.equal(await leases.pop().release(), "released");
  }
  // If the leases run out, the last samples have timed nothing, so it starts again with more.
  for (let needed = RELEASES_PER_ACQUIRE * leases.length; ; needed *= 2) {
    while (leases.length < needed) await Promise.all(Array.from({ length: 32 }, acquire));
    const releasing = await repeat(release, plan);
    if (leases.length > 0) return [acquiring, extending, releasing];
  }
}

/**
 * The quorum, healthy and with each server down, beside the lock of its slowest server.
 * @param {Tools} tools @returns {Promise<import("../tools.mjs").Table>}
 */
export async function mixedQuorum(tools) {
  const { quick, after } = tools;
  const urls = await startMembers(tools);
  const cycles = { [HEALTHY]: cycleOf(await open(Object.values(urls), tools)) };
  for (const [name, start] of Object.entries(SERVERS)) {
    // Each setup gets a server of its own to lose, so that all of them can take turns.
    const victim = await start(tools);
    cycles[`${name} down`] = cycleOf(await open(Object.values({ ...urls, [name]: victim.url }), tools));
    await victim.kill();
  }
  const [[own, ownCycle]] = Object.entries(
    await alternatives.etcdLocks(new URL(urls.etcd), { after, atOnce: 1 }),
  );
  const slowest = `${own}, on etcd alone`;
  cycles[slowest] = ownCycle;

  const run = (cycle, ms, atOnce) =>
    measure((number) => cycle(`key-${number}`), { ms: quick ? 50 : ms, atOnce });
  const turns = {};
  for (const atOnce of AT_ONCE) {
    for (const [setup, cycle] of Object.entries(cycles)) {
      await run(cycle, WARM_UP_MS, atOnce);
      turns[`${setup}, ${atOnce}`] = () => run(cycle, TURN_MS, atOnce);
    }
  }
  const { of, summary, ratio, tail } = await compare(turns, { rounds: quick ? 1 : ROUNDS, warmUp: false });

  const rows = AT_ONCE.flatMap((atOnce) =>
    Object.keys(cycles).map((setup) => {
      const name = `${setup}, ${atOnce}`;
      const against = setup === slowest ? null : ratio(name, `${slowest}, ${atOnce}`, "perSecond");
      return [atOnce, setup, summary(name, "perSecond"), of(name, "p50"), tail(name, 0.99), against];
    }),
  );
  return { columns: ["at a time", "setup", "locks/s", "p50, µs", "p99, µs", "ours ÷ etcd3's"], rows };
}

/** Resolves to their URLs, by name. */
async function startMembers(tools) {
  const urls = {};
  for (const [name, start] of Object.entries(SERVERS)) urls[name] = (await start(tools)).url;
  return urls;
}

let deployments = 0;

/** A locker with default settings and a prefix of its own, so that several can share a server. */
async function open(urls, { after }) {
  const prefix = `bench${++deployments}`;
  const locker = await openLocker({
    file: false,
    env: {},
    backends: urls.map((url) => `${url}?prefix=${prefix}`),
  });
  after(() => locker.close());
  locker.on("warning", () => undefined);
  await locker.admin.bootstrap();
  return locker;
}

function cycleOf(locker) {
  return async (key) => (await locker.acquire(key)).release();
}
