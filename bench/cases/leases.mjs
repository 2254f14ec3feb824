/**
 * The cost of renewing many leases from one process: client CPU time, and memory on the client and on each
 * server.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { createLocker } from "../../dist/lib/index.js";
import { redis } from "../../dist/lib/backends/redis.js";
import { counted } from "../tools.mjs";

const COUNTS = [10_000, 100_000];
const ACQUIRES_AT_ONCE = 200;
/** Acquires are paced because the extensions later arrive at the same rate. */
const ACQUIRES_PER_SECOND = 10_000;

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function leases({ quick, startRedises, after, progress }) {
  const rows = [];
  for (const count of quick ? [1_000] : COUNTS) {
    const servers = await startRedises(3);
    const clients = servers.map(({ port }) => new Redis({ host: "127.0.0.1", port }));
    for (const client of clients) after(() => client.disconnect());
    const backends = clients.map((client) => redis(client));
    const locker = createLocker({ backends, ttlMs: 30_000, waitMs: 30_000 });
    after(() => locker.close());
    let [extended, lost] = [0, 0];
    locker.on("extended", () => extended++);
    locker.on("lost", () => lost++);
    const cycle = async (name) => (await locker.acquire(name)).release();
    await locker.admin.bootstrap();
    await Promise.all(Array.from({ length: 1_000 }, (_, i) => cycle(`warm-up ${i}`)));

    const heapBefore = await heapUsed();
    const { memory } = await counted(servers);
    const onEachServer = async () => ((await counted(servers)).memory - memory) / servers.length / count;
    const held = await acquired(locker, count);
    const bytes = [((await heapUsed()) - heapBefore) / count, await onEachServer()];

    extended = 0;
    const [from, cpuBefore] = [performance.now(), process.cpuUsage()];
    // An extension is due after nine seconds, so this window covers one for each lease.
    await sleep(quick ? 1_000 : 9_000);
    const { user, system } = process.cpuUsage(cpuBefore);
    const seconds = (performance.now() - from) / 1_000;
    const figures = [extended / seconds, (user + system) / 1e4 / seconds, lost];
    while (held.length > 0) await Promise.all(held.splice(-1_000).map((lease) => lease.release()));
    rows.push([count, ...figures, ...bytes, await onEachServer()]);
    progress(`${count} leases`);
  }
  const columns = ["leases", "extensions/s", "CPU, % of a core", "lost", "client bytes/lease"];
  return { columns: [...columns, "server bytes/lease", "server bytes after release"], rows };
}

async function acquired(locker, count) {
  const held = [];
  const startedAt = performance.now();
  let next = 0;
  const acquire = async () => {
    while (next < count) {
      const i = next++;
      const dueMs = startedAt + (i / ACQUIRES_PER_SECOND) * 1_000 - performance.now();
      if (dueMs > 1) await sleep(dueMs);
      held.push(await locker.acquire(`held ${i}`, { keepAlive: true }));
    }
  };
  await Promise.all(Array.from({ length: ACQUIRES_AT_ONCE }, acquire));
  return held;
}

async function heapUsed() {
  // Let requests in flight settle first.
  await sleep(200);
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}
