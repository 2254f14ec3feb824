/** Real Redis and memcached servers that are all blank: because they are new, or have lost their data. */
import { expect } from "vitest";
import type { ServerName } from "../../../../scripts/servers.mjs";
import type { Locker } from "../../../../src/index.js";
import { initServers } from "../../../support/init-servers.js";
import { eventually, test, type Kit } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { respCall } from "../../../support/servers/resp-call.js";
import { STOCK_PERSISTENCE } from "../../../support/servers/start-redis.js";
import { textCall } from "../../../support/servers/text-call.js";
import { expectPromptFirstLocks, lockerOn, SETTINGS, startAll } from "./kit.js";

/** What happens to a server after it has been up for longer than a quarantine. */
type Sign = (
  server: { readonly port: number },
  kit: Pick<Kit, "server"> & { readonly name: ServerName },
) => Promise<unknown>;

const redis = ({ port }: { readonly port: number }, ...args: string[]): Promise<unknown> =>
  respCall({ port, timeoutMs: 5_000 }, args);
const memcached = ({ port }: { readonly port: number }, text: string): Promise<unknown> =>
  textCall({ port, timeoutMs: 5_000, end: "\r\n" }, `${text}\r\n`);

const REDIS_SIGNS: Readonly<Record<string, Sign>> = {
  FLUSHALL: (server) => redis(server, "FLUSHALL"),
  FLUSHDB: (server) => redis(server, "FLUSHDB", "ASYNC"),
  SWAPDB: (server) => redis(server, "SWAPDB", "0", "1"),
  // It fails for lack of a snapshot, but only after it has emptied the server.
  "DEBUG RELOAD NOSAVE": (server) => redis(server, "DEBUG", "RELOAD", "NOSAVE").catch(() => undefined),
  async "an eviction"(server) {
    await redis(server, "SET", "victim", "v");
    await redis(server, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
    await redis(server, "CONFIG", "SET", "maxmemory", "1");
    await eventually("the eviction", async () => (await redis(server, "DBSIZE")) === 0);
    await redis(server, "CONFIG", "SET", "maxmemory", "0");
  },
  async "a resync and a promotion"(server, kit) {
    const primary = await kit.server({ args: ["--repl-diskless-sync-delay", "0"], server: kit.name });
    await redis(server, "REPLICAOF", "127.0.0.1", String(primary.port));
    await eventually("the resync", async () =>
      String(await redis(server, "INFO", "replication")).includes("master_link_status:up"),
    );
    await redis(server, "REPLICAOF", "NO", "ONE");
  },
};

const MEMCACHED_SIGNS: Readonly<Record<string, Sign>> = {
  flush_all: (server) => memcached(server, "flush_all"),
  async "an eviction"(server) {
    const page = "x".repeat(200_000);
    for (let i = 0; i < 60; i++) await memcached(server, `set page:${i} 0 0 ${page.length}\r\n${page}`);
  },
};

/** Takes a lock, and leaves it like a frozen holder. Resolves to the end of its lease. */
async function freezeWithLock(locker: Locker): Promise<number> {
  const lease = await locker.acquire("job", { ttlMs: SETTINGS.maxValidityMs, keepAlive: false });
  const validUntilMs = performance.now() + lease.remainingMs;
  await lease.detach();
  await locker.close();
  return validUntilMs;
}

/** Resolves once the server's uptime shows that the leases from before its start have expired. */
function untilOld({ locker }: { readonly locker: Locker }): Promise<unknown> {
  return eventually("a long uptime", async () =>
    (await locker.admin.checkHealth()).every(({ status, capabilities }) => {
      const { intactMs = 0 } = status.kind === "reply" && status.reply.kind === "blank" ? status.reply : {};
      return intactMs > SETTINGS.maxValidityMs + capabilities.lateByMs + 1_000;
    }),
  );
}

const SERVERS = [
  "redis-7",
  "redis-6",
  "redis-8.8",
  "valkey-9",
  "memcached-1.6.18",
  { nightly: "memcached-1.6.38" },
] as const;

await describeWithServers(SERVERS, "servers that are empty", (name) => {
  const isRedis = !name.startsWith("memcached");
  const three = [name, name, name];
  const allowsDebug = name === "redis-6" ? [] : ["--enable-debug-command", "yes"];

  test.concurrent("after a restart grant no lock until a frozen holder's lease has expired", async ({
    after,
    locker,
  }) => {
    const servers = await startAll(three, after, isRedis ? STOCK_PERSISTENCE : []);
    await initServers(servers, SETTINGS);
    const validUntilMs = await freezeWithLock((await lockerOn(servers, { after, locker })).locker);
    await Promise.all(servers.map((server) => server.restart("lost")));

    const rival = await lockerOn(servers, { after, locker });
    await rival.locker.acquire("job");
    expect(performance.now()).toBeGreaterThan(validUntilMs);
    expect(rival.warnings).toContainEqual(expect.stringMatching(/^LONG_WAIT/));
  });

  test.concurrent("after a flush grant no lock until a frozen holder's lease has expired, despite a late init", async ({
    after,
    locker,
  }) => {
    const servers = await startAll(three, after);
    const holder = await lockerOn(servers, { after, locker });
    await untilOld(holder);
    const validUntilMs = await freezeWithLock(holder.locker);
    for (const server of servers)
      await (isRedis ? redis(server, "FLUSHALL") : memcached(server, "flush_all"));

    const { locker: rival } = await lockerOn(servers, { after, locker });
    await expect(rival.tryAcquire("job")).rejects.toMatchObject({ code: "QUARANTINED" });
    const operator = await lockerOn(servers, { after, locker });
    expect(await operator.locker.admin.bootstrap()).toEqual({ outcome: "in-use", initialized: [] });
    await rival.acquire("job");
    expect(performance.now()).toBeGreaterThan(validUntilMs);
  });

  test.concurrent("and have been up for longer than a quarantine grant the first locks without a wait", async ({
    after,
    locker,
  }) => {
    const servers = await startAll(three, after);
    await untilOld(await lockerOn(servers, { after, locker }));
    await expectPromptFirstLocks(servers, { after, locker });
  });

  test.concurrent.for(Object.entries(isRedis ? REDIS_SIGNS : MEMCACHED_SIGNS))(
    "don't count as new after %s, however long they have been up",
    async ([, sign], { after, locker, server }) => {
      const servers = await startAll([name], after, isRedis ? allowsDebug : ["-m", "4"]);
      await untilOld(await lockerOn(servers, { after, locker }));
      for (const each of servers) await sign(each, { server, name });

      const client = await lockerOn(servers, { after, locker });
      await expect(client.locker.tryAcquire("job")).rejects.toMatchObject({ code: "QUARANTINED" });
    },
  );

  // Redis 6 can't grant a single section of INFO.
  test
    .runIf(isRedis && name !== "redis-6")
    .concurrent("don't count as new if they hide INFO commandstats", async ({ after, locker }) => {
      const servers = await startAll([name], after);
      await untilOld(await lockerOn(servers, { after, locker }));
      const sections = ["server", "replication", "stats"].map((section) => `+info|${section}`);
      for (const each of servers) await redis(each, "ACL", "SETUSER", "default", "-info", ...sections);

      const client = await lockerOn(servers, { after, locker });
      await expect(client.locker.tryAcquire("job")).rejects.toMatchObject({ code: "QUARANTINED" });
    });
});
