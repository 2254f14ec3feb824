/** Jobs that block the event loop for longer than their locks last, in processes of their own. */
import { readdirSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { loadConfig } from "../../../src/config/index.js";
import { createLocker } from "../../../src/index.js";
import { initServers } from "../../tools/init-servers.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startServer, type RunningServer } from "../../tools/servers/start-server.js";
import { waitUntil } from "../../tools/servers/wait-until.js";
import { expectKept, play } from "./blocked-job.js";

await describeWithServer("redis-7", "a callback that blocks the event loop", (name) => {
  let servers: readonly RunningServer[];
  const one = (): readonly string[] => servers.slice(0, 1).map(({ url }) => url);
  beforeAll(async () => {
    servers = await Promise.all([name, name, name, name].map((each) => startServer(each)));
    await initServers(one());
  });
  afterAll(() => Promise.all(servers.map((server) => server.stop())));

  test("keeps its lock", async () => {
    expectKept(await play({ urls: one() }));
  });

  test("does not lead any longer than the TTL", async () => {
    const { said } = await play({ urls: one(), call: "runAsLeader", blockMs: 50_000, isKilled: true });
    expect(said, "the other host leads while the job still blocks").toHaveLength(1);
  });

  test("loses its lock after maxBlockMs", async () => {
    const { said } = await play({ urls: one(), maxBlockMs: 1, blockMs: 11_000 });
    expect(said[1]).toMatchObject({ isHeld: false });
    expect(said[2]).toMatchObject({ code: "LEASE_LOST" });
    expect(said[2]?.message).toMatch(/this process was stalled for 1\d(\.\d)?s/);
    expect(said[2]?.warnings?.join()).toContain("this process was stalled while it held locks");
  });

  test("needs no thread for a lock that nobody keeps, and one for all lockers", async () => {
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

await describeWithServer("postgres", "a callback that blocks the event loop", (name) => {
  let server: RunningServer;
  beforeAll(async () => {
    server = await startServer(name);
  });
  afterAll(() => server.stop());

  test("loses its lock if another thread cannot ask for the password", async () => {
    const { said } = await play({ urls: [server.url], client: "password" });
    expect(said[2]).toMatchObject({ code: "LEASE_LOST" });
  });
});
