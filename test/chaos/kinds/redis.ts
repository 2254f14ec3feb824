/**
 * Redis 7 through ioredis. With appendfsync always, so that it can come back with its data, declared or
 * not.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { resolveServer } from "../../../scripts/servers.mjs";
import { faketimeEnv, setClock, sweepFaketime } from "../../../scripts/servers/faketime.mjs";
import type * as Adapter from "../../../src/backends/redis.js";
import { startRedis } from "../../support/servers/redis-server.js";
import { STOCK_PERSISTENCE } from "../../support/servers/start-redis.js";
import type { ChaosServer, Kind } from "../kind.js";
import { library } from "../library.js";

function redisKind(name: string, durable: boolean): Kind {
  return {
    name,
    durable,
    setsClock: true,
    async start({ faketime }): Promise<ChaosServer> {
      if (faketime === undefined) return startRedis({ appendOnly: "always" });
      const found = await resolveServer("redis-7");
      if ("missing" in found) throw new Error(found.missing);
      const folder = await mkdtemp(join(tmpdir(), "quorum-lock-clock-"));
      const file = join(folder, "offset");
      await setClock(file, 0);
      const env = faketimeEnv(faketime, { command: found.command, file });
      const server = await startRedis({ appendOnly: "always", env });
      const pids = new Set([server.pid]);
      return {
        port: server.port,
        version: server.version,
        freeze: () => server.freeze(),
        thaw: () => server.thaw(),
        kill: () => server.kill(),
        async restart(how) {
          await server.restart(how);
          pids.add(server.pid);
        },
        async stop() {
          await server.stop();
          await rm(folder, { recursive: true, force: true });
          for (const pid of pids) if (pid !== undefined) await sweepFaketime(pid);
        },
        setClock: (offsetMs) => setClock(file, offsetMs),
      };
    },
    async connect({ port, name: backendName }) {
      const { redis } = await library<typeof Adapter>("backends/redis.js");
      const client = new Redis({ host: "127.0.0.1", port });
      client.on("error", () => undefined);
      return { backend: redis(client, { name: backendName, durable }), close: () => client.disconnect() };
    },
  };
}

/** Every restart counts as data loss. */
export const volatileRedis: Kind = redisKind("redis", false);
/** What it acknowledged survives. */
export const durableRedis: Kind = redisKind("redis-durable", true);

/** Under its own rules, Redis would take no snapshot in a phase that lasts less than a minute. */
const SNAPSHOT_EVERY_MS = 1_500;

/**
 * Redis's stock configuration: it comes back with its latest snapshot, whose locks may have been released or
 * extended since.
 */
export const stockRedis: Kind = {
  ...redisKind("redis-stock", false),
  setsClock: false,
  async start() {
    const server = await startRedis({ args: STOCK_PERSISTENCE });
    // A server that is down or frozen takes no snapshot.
    const timer = setInterval(() => void server.cli("SAVE").catch(() => undefined), SNAPSHOT_EVERY_MS);
    return { ...server, stop: () => (clearInterval(timer), server.stop()) };
  },
};
