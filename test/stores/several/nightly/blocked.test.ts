/** Jobs that block the event loop, with the other clients, calls and stores. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { ServerName } from "../../../../scripts/servers.mjs";
import { initServers } from "../../../tools/init-servers.js";
import { describeWithServer } from "../../../tools/servers/needs.js";
import { startCluster } from "../../../tools/servers/redis-groups.js";
import { startServer, type RunningServer } from "../../../tools/servers/start-server.js";
import { BLOCK_MS, expectKept, play, SCRIPT, TTL_MS } from "../blocked-job.js";

const RELEASED = fileURLToPath(new URL("../released-process.mjs", import.meta.url));

await describeWithServer("redis-7", "a callback that blocks the event loop", (name) => {
  let servers: readonly RunningServer[];
  const one = (): readonly string[] => servers.slice(0, 1).map(({ url }) => url);
  beforeAll(async () => {
    servers = await Promise.all([name, name, name, name].map((each) => startServer(each)));
    await initServers(one());
  });
  afterAll(() => Promise.all(servers.map((server) => server.stop())));

  test.each(["ioredis", "node-redis"])("keeps its lock with the user's own client: %s", async (client) => {
    expectKept(await play({ urls: one(), client }));
  });

  test("keeps its lock in runOnce", async () => {
    expectKept(await play({ urls: one(), call: "runOnce" }));
  });

  test("loses its lock after the TTL if the whole process is stopped", async () => {
    const { said } = await play({ urls: one(), isStopped: true });
    expect(said[2]).toMatchObject({ code: "LEASE_LOST" });
  });

  test("keeps its lock on a Redis Cluster", async () => {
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

  test("leaves no lock behind when it ends while the thread extends", async () => {
    const port = new URL(one()[0] as string).port;
    const { stdout } = await promisify(execFile)(process.execPath, [RELEASED, port]);
    expect(JSON.parse(stdout)).toEqual({ hasExtended: true, left: 0 });
  });
});

await describeWithServer("postgres", "a callback that blocks the event loop", (name) => {
  let server: RunningServer;
  beforeAll(async () => {
    server = await startServer(name);
  });
  afterAll(() => server.stop());

  test.each([undefined, "pg"])("keeps its lock, with the client %s", async (client) => {
    expectKept(await play({ urls: [server.url], ...(client && { client }) }));
  });
});

/** Each also with the user's own client. */
const OTHERS: readonly (readonly [ServerName, client: string])[] = [
  ["mariadb", "mysql2"],
  ["mysql-8.4", "mysql2"],
  ["mongodb-8", "mongodb"],
  ["etcd-3.5", "etcd3"],
  ["consul", "consul"],
  ["zookeeper", "zookeeper"],
  ["memcached-1.6.38", "memjs"],
];
for (const [name, own] of OTHERS) {
  await describeWithServer(name, "a callback that blocks the event loop", () => {
    test.each([undefined, own])("keeps its lock, with the client %s", async (client) => {
      const server = await startServer(name);
      try {
        await initServers([server]);
        expectKept(await play({ urls: [server.url], ...(client && { client }) }));
      } finally {
        await server.stop();
      }
    });
  });
}

test.each([undefined, "sqlite"])("a job keeps its lock in a file, with the client %s", async (client) => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-blocked-"));
  try {
    expectKept(await play({ urls: [`sqlite:${join(folder, "locks.db")}`], ...(client && { client }) }));
  } finally {
    rmSync(folder, { recursive: true });
  }
});
