/** What a released lock leaves on the servers that have a storage limit of their own. */
import { randomUUID } from "node:crypto";
import { openLocker } from "../../dist/lib/config/index.js";

/**
 * A counter lives for an hour. Every hour, etcd compacts the history that is more than an hour old, which
 * adds up to two.
 */
const SERVERS = [
  { title: "Redis", name: "redis-7", hours: 1, limit: "maxmemory", args: ["--appendonly", "no"] },
  { title: "memcached", name: "memcached-1.6.38", hours: 1, limit: "-m" },
  { title: "etcd", name: "etcd-3.5", hours: 3, limit: "--quota-backend-bytes" },
];
const AT_ONCE = 10;
const LOCKS_PER_SECOND = 100;

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function storage(tools) {
  const count = tools.quick ? 500 : 10_000;
  const rows = [];
  for (const { title, name, hours, limit, args } of SERVERS) {
    const server = await tools.startServer(name, { args });
    const locker = await openLocker({ file: false, env: {}, backends: [server.url] });
    tools.after(() => locker.close());
    // It would warn that a single Redis or memcached is volatile.
    locker.on("warning", () => undefined);
    await locker.admin.bootstrap();

    // The first locks also load scripts and allocate buffers.
    await lockOrders(locker, count / 10);
    const before = await tools.storedBytes(server);
    await lockOrders(locker, count);
    const bytes = ((await tools.storedBytes(server)) - before) / count;

    rows.push([
      title,
      bytes,
      hours,
      (2 * bytes * LOCKS_PER_SECOND * 3_600 * hours) / 2 ** 20,
      `\`${limit}\``,
    ]);
    tools.progress(title);
  }
  return {
    columns: [
      "server",
      "bytes per lock",
      "hours kept",
      `MiB to allow for ${LOCKS_PER_SECOND} locks/s`,
      "setting",
    ],
    rows,
  };
}

async function lockOrders(locker, count) {
  const lockOne = () => locker.withLock(`order:${randomUUID()}`, () => undefined);
  for (let done = 0; done < count; done += AT_ONCE)
    await Promise.all(Array.from({ length: AT_ONCE }, lockOne));
}
