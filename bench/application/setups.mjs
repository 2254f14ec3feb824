/** The servers that an application locks on, and the locks that it might use there instead of ours. */
import { openLocker } from "../../dist/lib/config/index.js";
import { COMMAND_TIMEOUT_MS, LIBRARIES, MUTEX, OURS } from "../libraries.mjs";
import { startNetwork } from "../network/start-network.mjs";
import { ADVISORY, BARE_MAJORITY, ETCD3, LEASE_ROW, VERROU } from "./locks.mjs";

export const SETUPS = {
  "three Redis": { kinds: ["redis", "redis", "redis"], locks: LIBRARIES },
  "three Redis, 1 ms away": { kinds: ["redis", "redis", "redis"], locks: LIBRARIES, roundTripMs: 1 },
  "three Redis, one hung": {
    kinds: ["redis", "redis", "redis"],
    locks: [OURS, "redlock", "redis-semaphore"],
    hangs: true,
  },
  "one Redis": { kinds: ["redis"], locks: [OURS, "redlock", MUTEX] },
  PostgreSQL: { kinds: ["postgres"], locks: [OURS, VERROU, ADVISORY, LEASE_ROW] },
  etcd: { kinds: ["etcd"], locks: [OURS, ETCD3] },
  "mixed quorum": {
    kinds: ["redis", "etcd", "memcached"],
    locks: [OURS, BARE_MAJORITY],
    // quorum-lock leaves etcd out of most turns. After a slow reply it asks etcd too, and that turn takes
    // several times as long. With five rounds, a few such turns decided the median.
    rounds: 15,
  },
};

const START = {
  redis: async (tools) => (await tools.startRedises(1))[0],
  postgres: (tools) => tools.startServer("postgres", { args: ["--max_connections=400"] }),
  etcd: (tools) => tools.startServer("etcd-3.5"),
  memcached: (tools) => tools.startMemcached(),
};

/**
 * Starts the servers, and sets them up for quorum-lock.
 * @param {keyof typeof SETUPS} setup
 * @param {import("../tools.mjs").Tools} tools
 */
export async function startSetup(setup, tools) {
  const { kinds, hangs = false, roundTripMs } = SETUPS[setup];
  const running = await Promise.all(kinds.map((kind) => START[kind](tools)));
  const urls =
    roundTripMs === undefined
      ? running.map(({ url }) => url)
      : await startNetwork(running, roundTripMs, tools);
  const servers = urls.map((url, i) => ({ kind: kinds[i], url }));

  const locker = await openLocker({ file: false, env: {}, backends: urls });
  await locker.admin.bootstrap();
  await locker.withLock("first", () => undefined);
  await locker.close();
  if (hangs) await running[2].freeze();
  const commandTimeout = hangs ? COMMAND_TIMEOUT_MS : undefined;

  return {
    running,

    /**
     * The settings to try. Whether auto-pipelining helps a peer depends on the load. quorum-lock keeps its
     * defaults.
     */
    variantsOf(library) {
      const choices = library !== OURS && kinds.includes("redis") ? [false, true] : [false];
      return choices.map((pipelining) => ({ library, pipelining }));
    },

    /** A process that has taken its first lock. */
    async startApplication({ library, pipelining = false, waitMs = 5_000 }) {
      const worker = tools.startWorker(new URL("worker.mjs", import.meta.url));
      await worker.open({ library, servers, pipelining, waitMs, commandTimeout });
      return worker;
    },
  };
}
