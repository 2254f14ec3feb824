/**
 * The network and CPU cost of each operation, both individually and batched in one turn of the event loop.
 * Each server runs on a single core, so its CPU time per operation gives its maximum throughput.
 */
import { Redis } from "ioredis";
import { createLocker } from "../../dist/lib/index.js";
import { redis } from "../../dist/lib/backends/redis.js";
import { compare } from "../measure.mjs";
import { counted } from "../tools.mjs";

const OPERATIONS = ["acquire, free", "extend", "acquire, held", "release"];
const TOGETHER = [1, 100];
/** Unbatched operations are spread over this many connections, as if they came from separate processes. */
const LANES = 16;

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function operations({ quick, startRedises, after }) {
  const servers = await startRedises(3);
  const count = quick ? 500 : 2_000;

  /** Opens lockers that each have their own connections and have already granted a lock. */
  async function open(lanes) {
    const lockers = Array.from({ length: lanes }, () => {
      const clients = servers.map(({ port }) => new Redis({ host: "127.0.0.1", port }));
      for (const client of clients) after(() => client.disconnect());
      // By default an acquire starts with only a majority. This measures the cost of contacting every server.
      const locker = createLocker({ backends: clients.map((client) => redis(client)), fanOut: "all" });
      after(() => locker.close());
      return locker;
    });
    await lockers[0].admin.bootstrap();
    for (const [i, locker] of lockers.entries()) await (await locker.acquire(`first ${i}`)).release();
    return lockers;
  }

  /** Resolves to a turn, which takes every key through all the operations. */
  async function prepareTurn(together) {
    const lanes = together === 1 ? LANES : 1;
    const [holders, others] = [await open(lanes), await open(lanes)];
    const keys = Array.from({ length: count }, (_, i) => `account:${together}:${i}`);
    const leases = new Map();
    const steps = {
      "acquire, free": async (key, lane) =>
        leases.set(key, await holders[lane].acquire(key, { ttlMs: 30_000, keepAlive: false })),
      extend: (key) => leases.get(key).extend(),
      "acquire, held": (key, lane) => others[lane].tryAcquire(key),
      release: (key) => leases.get(key).release(),
    };

    async function costOf(step) {
      const before = await counted(servers);
      const cpuBefore = process.cpuUsage();
      const lane = async (_, number) => {
        for (let at = number * together; at < count; at += lanes * together) {
          await Promise.all(keys.slice(at, at + together).map((key) => step(key, number)));
        }
      };
      await Promise.all(Array.from({ length: lanes }, lane));
      const { user, system } = process.cpuUsage(cpuBefore);
      const after = await counted(servers);
      const each = (field) => (after[field] - before[field]) / count / servers.length;
      return {
        requests: each("requests"),
        bytes: each("bytes"),
        cpu: each("cpu"),
        clientCpu: (user + system) / count,
      };
    }

    return async () => {
      const run = {};
      for (const operation of OPERATIONS) {
        const cost = await costOf(steps[operation]);
        for (const [field, value] of Object.entries(cost)) run[`${operation}: ${field}`] = value;
      }
      return run;
    };
  }

  const turns = {};
  for (const together of TOGETHER) turns[together] = await prepareTurn(together);
  const { summary } = await compare(turns, { rounds: quick ? 1 : 5 });

  const rows = TOGETHER.flatMap((together) =>
    OPERATIONS.map((operation) => {
      const [requests, bytes, cpu, clientCpu] = ["requests", "bytes", "cpu", "clientCpu"].map((field) =>
        summary(together, `${operation}: ${field}`),
      );
      return [operation, together, requests.median, bytes.median, cpu, 1e6 / cpu.median, clientCpu];
    }),
  );
  const ofServer = ["requests", "bytes", "CPU time, µs", "max. operations/s"];
  return { columns: ["operation", "batch size", ...ofServer, "client CPU time, µs"], rows };
}
