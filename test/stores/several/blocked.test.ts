/** Jobs that block the event loop for longer than their locks last, in processes of their own. */
import { execFile, spawn } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { loadConfig } from "../../../src/config/index.js";
import { createLocker } from "../../../src/index.js";
import { describeWithServer, isNightly } from "../../tools/servers/needs.ts";
import { startCluster } from "../../tools/servers/redis-groups.ts";
import { startServer, type RunningServer } from "../../tools/servers/start-server.ts";
import { waitUntil } from "../../tools/servers/wait-until.ts";

const SCRIPT = fileURLToPath(new URL("blocked-process.mjs", import.meta.url));
const RELEASED = fileURLToPath(new URL("released-process.mjs", import.meta.url));
/** Long enough for a busy machine to load the clients in another thread. */
const TTL_MS = 10_000;
const BLOCK_MS = 14_000;

interface Said {
  readonly event: "begins" | "ends" | "closed";
  readonly atMs: number;
  readonly isHeld?: boolean;
  readonly isAborted?: boolean;
  readonly code?: string;
  readonly message?: string;
  readonly warnings?: readonly string[];
}

interface Options {
  readonly urls: readonly string[];
  /** The user's own client. Default: those of a configuration. */
  readonly client?: string;
  readonly call?: "withLock" | "runOnce" | "runAsLeader";
  readonly maxBlockMs?: number;
  readonly blockMs?: number;
  /** The job is killed as soon as the other host has the lock. */
  readonly isKilled?: boolean;
  /** The whole process is stopped until the other host has the lock. */
  readonly isStopped?: boolean;
}

/** Runs the job, and another host that wants the same lock. Returns what the job said, and when the other one had it. */
async function play(
  options: Options,
): Promise<{ readonly said: readonly Said[]; readonly nextAtMs: number }> {
  const { urls } = options;
  const argument = JSON.stringify({ ttlMs: TTL_MS, blockMs: BLOCK_MS, ...options });
  const child = spawn(process.execPath, [SCRIPT, argument], { stdio: ["ignore", "pipe", "inherit"] });
  const said: Said[] = [];
  const reading = (async () => {
    for await (const line of createInterface({ input: child.stdout })) said.push(JSON.parse(line) as Said);
  })();
  const config = await loadConfig({ file: false, env: {}, backends: [...urls] });
  const other = createLocker({ ...config.options, ttlMs: TTL_MS });
  try {
    await waitUntil({ what: "the job begins", timeoutMs: 30_000 }, async () => said.length > 0);
    if (options.isStopped === true) child.kill("SIGSTOP");
    const next = await other.acquire("job", { waitMs: 60_000 });
    const nextAtMs = Date.now();
    await next.release();
    child.kill("SIGCONT");
    if (options.isKilled === true) child.kill("SIGKILL");
    await reading;
    return { said, nextAtMs };
  } finally {
    child.kill("SIGKILL");
    await other.close();
    await config.close();
  }
}

function expectKept({ said, nextAtMs }: Awaited<ReturnType<typeof play>>): void {
  const [, end, closed] = said;
  expect(closed).toMatchObject({ code: "ok" });
  expect(end).toMatchObject({ isHeld: true, isAborted: false });
  expect(nextAtMs).toBeGreaterThanOrEqual(end?.atMs ?? Infinity);
  expect(closed?.warnings?.join()).toMatch(
    /this process was stalled for \d+\.\d s: .* The renewal worker extended 1 lock in the meantime/,
  );
}

await describeWithServer("redis-7", "a job that blocks the event loop", (name) => {
  let servers: readonly RunningServer[];
  const one = (): readonly string[] => servers.slice(0, 1).map(({ url }) => url);
  beforeAll(async () => {
    servers = await Promise.all([name, name, name, name].map((each) => startServer(each)));
  });
  afterAll(() => Promise.all(servers.map((server) => server.stop())));

  it("keeps its lock", async () => {
    expectKept(await play({ urls: one() }));
  });

  it.runIf(isNightly).each(["ioredis", "node-redis"])(
    "keeps its lock with the user's own client: %s",
    async (client) => {
      expectKept(await play({ urls: one(), client }));
    },
  );

  it.runIf(isNightly)("keeps its lock in runOnce", async () => {
    expectKept(await play({ urls: one(), call: "runOnce" }));
  });

  it("does not lead any longer than the TTL", async () => {
    const { said } = await play({ urls: one(), call: "runAsLeader", blockMs: 50_000, isKilled: true });
    expect(said, "the other host leads while the job still blocks").toHaveLength(1);
  });

  it("loses its lock after maxBlockMs", async () => {
    const { said } = await play({ urls: one(), maxBlockMs: 1, blockMs: 11_000 });
    expect(said[1]).toMatchObject({ isHeld: false });
    expect(said[2]).toMatchObject({ code: "LEASE_LOST" });
    expect(said[2]?.message).toMatch(/this process was stalled for 1\d\.\d s/);
    expect(said[2]?.warnings?.join()).toContain("1 lock expired because it was not extended");
  });

  it.runIf(isNightly)("loses its lock after the TTL if the whole process is stopped", async () => {
    const { said } = await play({ urls: one(), isStopped: true });
    expect(said[2]).toMatchObject({ code: "LEASE_LOST" });
  });

  it.runIf(isNightly)("keeps its lock on a Redis Cluster", async () => {
    const cluster = await startCluster();
    try {
      const urls = cluster.nodes.map(({ port }) => `redis://127.0.0.1:${port}`);
      const argument = JSON.stringify({ urls, client: "cluster", ttlMs: TTL_MS, blockMs: BLOCK_MS });
      const { stdout } = await promisify(execFile)(process.execPath, [SCRIPT, argument]);
      expect(stdout).toContain('"isHeld":true');
    } finally {
      await cluster.stop();
    }
  });

  it.runIf(isNightly)("leaves no lock behind when it ends while the thread extends", async () => {
    const port = new URL(one()[0] as string).port;
    const { stdout } = await promisify(execFile)(process.execPath, [RELEASED, port]);
    const { extended, left } = JSON.parse(stdout) as { readonly extended: number; readonly left: number };
    expect(extended).toBeGreaterThan(0);
    expect(left).toBe(0);
  });

  it("needs no thread for a lock that nobody keeps, and one for all lockers", async () => {
    const threads = (): number => readdirSync("/proc/self/task").length;
    const config = await loadConfig({ file: false, env: {}, backends: [...one()] });
    const lockers = Array.from({ length: 20 }, () => createLocker(config.options));
    const before = threads();
    const leases = await Promise.all(lockers.map((locker, i) => locker.acquire(`short ${i}`)));
    await Promise.all(leases.map((lease) => lease.release()));
    expect(threads()).toBe(before);
    await Promise.all(
      lockers.map((locker, i) =>
        locker.withLock(`kept ${i}`, () =>
          waitUntil({ what: "a thread", timeoutMs: 5_000 }, async () => threads() > before),
        ),
      ),
    );
    expect(threads() - before).toBeLessThan(12);
    await Promise.all(lockers.map((locker) => locker.close()));
    await config.close();
  });
});

await describeWithServer("postgres", "a job that blocks the event loop", (name) => {
  let server: RunningServer;
  beforeAll(async () => {
    server = await startServer(name);
  });
  afterAll(() => server.stop());

  it.runIf(isNightly).each([undefined, "pg"])("keeps its lock, with the client %s", async (client) => {
    expectKept(await play({ urls: [server.url], ...(client && { client }) }));
  });

  it("loses its lock if another thread cannot ask for the password", async () => {
    const { said } = await play({ urls: [server.url], client: "password" });
    expect(said[2]).toMatchObject({ code: "LEASE_LOST" });
  });
});

/** Each also with the user's own client, except for DynamoDB, whose settings are functions. */
const OTHERS: readonly (readonly [ServerName, client?: string])[] = [
  ["mariadb", "mysql2"],
  ["mysql-8.4", "mysql2"],
  ["mongodb-8", "mongodb"],
  ["dynamodb"],
  ["etcd-3.5", "etcd3"],
  ["consul", "consul"],
  ["zookeeper", "zookeeper"],
  ["memcached-1.6.38", "memjs"],
];
for (const [name, own] of isNightly ? OTHERS : []) {
  await describeWithServer(name, "a job that blocks the event loop", () => {
    it.each(own === undefined ? [undefined] : [undefined, own])(
      "keeps its lock, with the client %s",
      async (client) => {
        const server = await startServer(name);
        try {
          expectKept(await play({ urls: [server.url], ...(client && { client }) }));
        } finally {
          await server.stop();
        }
      },
    );
  });
}

it.runIf(isNightly).each([undefined, "sqlite"])(
  "a job keeps its lock in a file, with the client %s",
  async (client) => {
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-blocked-"));
    try {
      expectKept(await play({ urls: [`sqlite:${join(folder, "locks.db")}`], ...(client && { client }) }));
    } finally {
      rmSync(folder, { recursive: true });
    }
  },
);
