/**
 * Servers that differ from a standalone Redis: Clusters, providers that forbid commands, and other products.
 */
import { Redis } from "ioredis";
import { afterEach, expect, vi } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { health, whyUnsupported, type Observed } from "../../../../src/backends/redis/health-check.js";
import { openLocker } from "../../../../src/config/index.js";
import { faultOf, replyError } from "../../../../src/backends/redis/faults.js";
import { acquire, ALICE, DEPLOYMENT, eventually, expectFault, test } from "../../../support/kit.js";
import { describeWithServer, describeWithServers } from "../../../support/servers/needs.js";
import { without } from "../managed/profiles.js";
import { startCluster } from "../../../support/servers/redis-server.js";

await describeWithServer("redis-7", "a Cluster", () => {
  test("is reached by its own URL, which the error for a plain URL gives", async ({ after }) => {
    const cluster = await startCluster({ nodes: 3 });
    after(() => cluster.stop());
    const lockOn = async (url: string): Promise<string> => {
      const locker = await openLocker({ env: { QUORUM_LOCK_BACKENDS: url } });
      const keys = ["a", "b", "c"];
      return locker.withLock(keys, { waitMs: 0 }, () => "granted").finally(() => locker.close());
    };
    const resultOn = (url: string): Promise<string> => lockOn(url).catch((error: Error) => error.message);

    // One node has the slot of the metadata record, and the others redirect.
    for (const { url, port } of cluster.nodes) {
      const corrected = `redis+cluster://127.0.0.1:${port}`;
      for (const plain of [url, `${url}/2`])
        expect(await resultOn(plain)).toMatch(
          /a Redis Cluster.*redis\+cluster:\/\/HOST.*docs\/backends\/redis\.md/,
        );
      expect(await resultOn(corrected)).toMatch(/data loss would go unnoticed.*docs\/backends\/redis\.md/);
      expect(await resultOn(`${corrected}?durable=true`)).toBe("granted");
      expect(await resultOn(`${corrected}/2?durable=true`)).toContain("a Redis Cluster has no other");
    }

    const seeds = cluster.nodes.map(({ port }) => `127.0.0.1:${port}`).join(",");
    expect(await resultOn(`redis+cluster://127.0.0.1:1,${seeds}?durable=true`)).toBe("granted");
  });
});

await describeWithServers(["redis-6", "redis-7"], "a provider that removes a command", (name) => {
  test("is reported as unsupported", async ({ server, client, session }) => {
    const clocks = name === "redis-6" ? "TIME" : "TIME PEXPIRETIME";
    const running = await server({ server: name, args: without(clocks) });
    await expectFault(session(redis(client(running))).status(), "BACKEND_UNSUPPORTED", /forbids a command/);
  });
});

await describeWithServer("redis-7", "a provider that forbids TIME in scripts", () => {
  test("has its clock read from an expiry, even when it is full", async ({ server, inService }) => {
    const running = await server({ args: without("TIME") });
    const session = await inService(running);
    const before = Date.now();
    const { wallMs = 0 } = await session.checkHealth();
    // A proposal of 1 is raised to the server's clock, less the skew.
    const reply = await session.acquire({ key: "k", owner: ALICE, ttlMs: 1_000, proposal: 1n });
    const fence = reply.kind === "granted" ? reply.fence : 0n;
    for (const ms of [wallMs, Number(fence / 1000n) + DEPLOYMENT.clockSkewMs]) {
      expect(ms).toBeGreaterThanOrEqual(before);
      expect(ms).toBeLessThanOrEqual(Date.now());
    }
    expect(await running.cli("KEYS", "*:t")).toEqual([]);

    await running.cli("CONFIG", "SET", "maxmemory", "1");
    const extension = { key: "k", owner: ALICE, ttlMs: 2_000, token: fence, mayHeal: false };
    expect(await session.extend(extension)).toMatchObject({ kind: "extended" });
    expect(await session.release("k", ALICE)).toBe("released");
  });
});

await describeWithServers(["redis-6", "redis-7"], "a full server", (name) => {
  test("points to tokenRetention, in errors and in check", async ({ server, inService }) => {
    const running = await server({ server: name });
    const session = await inService(running);
    await running.cli("CONFIG", "SET", "maxmemory", 1);

    // The first is sent alone, and the last ones as a batch.
    const keys = ["a", "b", "c", "d", "e"];
    const errors = await Promise.all(
      keys.map((key) => expectFault(acquire(session, key), "BACKEND_OUT_OF_MEMORY")),
    );
    const storage = (await session.checkHealth()).findings.find(({ topic }) => topic === "storage");
    expect(storage).toMatchObject({ level: "problem", remedy: expect.stringContaining("tokenRetention") });
    expect(errors.map(({ remedy }) => remedy).join()).toContain("tokenRetention");
  });
});

await describeWithServer("redis-7", "an unusual server", () => {
  afterEach(() => void vi.restoreAllMocks());

  test("is refused if its scripts can't read an incarnation", async ({ server, client, session }) => {
    const running = await server();
    for (const [reply, code, words] of [
      [["old"], "BACKEND_UNSUPPORTED", /too old: upgrade to Redis 6/],
      [[null, "INFO reports no run_id"], "BACKEND_UNSUPPORTED", /no run_id/],
      [[], "BACKEND_NO_PERMISSION", /INFO cannot be read/],
    ] as const) {
      for (const method of ["eval", "evalsha"] as const)
        vi.spyOn(Redis.prototype, method).mockResolvedValue(["0", null, ...reply]);
      await expectFault(session(redis(client(running))).status(), code, words);
    }
  });

  test("is still checked if it answers everything with nil", async ({ server, inService }) => {
    const opened = await inService(await server());
    for (const method of ["eval", "call"] as const) vi.spyOn(Redis.prototype, method).mockResolvedValue(null);
    const { server: product, findings } = await opened.checkHealth();
    expect(product).toBe("Redis or Valkey, INFO forbidden");
    expect(findings[0]).toMatchObject({ isUnread: true });
  });

  test("is read again if it was still loading its data when it connected", async ({
    server,
    client,
    after,
  }) => {
    const store = redis(client(await server())).open(DEPLOYMENT);
    after(() => store.close());
    const read = vi.fn(async () => undefined).mockRejectedValueOnce(faultOf("b", replyError("LOADING")));
    store.onReconnect?.(read);
    await eventually("the second read", async () => read.mock.calls.length === 2);
  });
});

function findingsOf(info: string, durable = false): ReturnType<typeof health>["findings"] {
  const observed: Observed = { info, serverMs: 0, appendfsync: undefined, durable, needsInfo: true };
  return health(observed).findings;
}

test.for(["6.2.11", "7.4.0"])(
  "Dragonfly is unsupported, and not too old, when it claims to be Redis %s",
  (version) => {
    const info = `redis_version:${version}\r\ndragonfly_version:df-v1.21.2\r\n`;
    expect(findingsOf(info)[0]).toMatchObject({ level: "problem", text: "Dragonfly is not supported" });
    expect(whyUnsupported(info)).toBe("Dragonfly is not supported: use Redis or Valkey");
  },
);

test("MemoryDB is durable without an append-only file, and ElastiCache isn't", () => {
  const levelOn = (os: string): unknown =>
    findingsOf(`os:${os}\r\naof_enabled:0\r\n`, true).find(({ topic }) => topic === "durability")?.level;
  expect([levelOn("Amazon MemoryDB"), levelOn("Amazon ElastiCache")]).toEqual(["good", "problem"]);
});
