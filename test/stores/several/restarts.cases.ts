/**
 * Real Redis and memcached servers that all restart. A short `maxValidityMs` shortens the quarantine, and
 * nothing else.
 */
import { expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { loadConfig } from "../../../src/config/index.js";
import type { Locker } from "../../../src/index.js";
import { initServers } from "../../tools/init-servers.js";
import { eventually, test, type Kit } from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startReplica } from "../../tools/servers/redis-server.js";
import { STOCK_PERSISTENCE } from "../../tools/servers/start-redis.js";
import { startServer } from "../../tools/servers/start-server.js";

const SETTINGS = { maxValidityMs: 6_000, clockSkewMs: 100 } as const;

type Fixtures = Pick<Kit, "after" | "locker">;

async function lockerOn(servers: readonly { readonly url: string }[], { after, locker }: Fixtures) {
  const config = await loadConfig({ file: false, env: {}, backends: servers.map(({ url }) => url) });
  after(() => config.close());
  const opened = locker({ ...config.options, ...SETTINGS });
  const warnings: string[] = [];
  opened.on("warning", ({ code }) => warnings.push(code));
  return { locker: opened, warnings };
}

/**
 * Takes a lock, and leaves it like a frozen holder, who sends no heartbeat. Resolves to the end of its lease.
 */
async function freezeWithLock(locker: Locker): Promise<number> {
  const lease = await locker.acquire("job", { ttlMs: SETTINGS.maxValidityMs });
  const validUntilMs = performance.now() + lease.remainingMs;
  await lease.detach();
  await locker.close();
  return validUntilMs;
}

/** Resolves once the server's uptime shows that the leases from before its start have expired. */
function untilOld({ locker }: { readonly locker: Locker }): Promise<unknown> {
  return eventually("a long uptime", async () =>
    (await locker.admin.checkHealth()).every(({ status, capabilities }) => {
      const { uptimeMs = 0 } = status.kind === "reply" && status.reply.kind === "unused" ? status.reply : {};
      return uptimeMs > SETTINGS.maxValidityMs + capabilities.lateByMs + 1_000;
    }),
  );
}

export async function describeRestarts(name: ServerName): Promise<void> {
  const isRedis = !name.startsWith("memcached");

  await describeWithServer(name, "servers that are empty", () => {
    const startThree = async ({ after }: Pick<Kit, "after">, args: readonly string[] = []) => {
      const servers = await Promise.all([0, 1, 2].map(() => startServer(name, { args })));
      after(() => Promise.all(servers.map((server) => server.stop())));
      return servers;
    };

    test.concurrent("after a restart grant no lock until a frozen holder's lease has expired", async ({
      after,
      locker,
    }) => {
      const servers = await startThree({ after }, isRedis ? STOCK_PERSISTENCE : []);
      await initServers(servers, SETTINGS);
      const validUntilMs = await freezeWithLock((await lockerOn(servers, { after, locker })).locker);
      await Promise.all(servers.map((server) => server.restart("lost")));

      const rival = await lockerOn(servers, { after, locker });
      await rival.locker.acquire("job");
      expect(performance.now()).toBeGreaterThan(validUntilMs);
      expect(rival.warnings).toContain("LONG_WAIT");
    });

    test.concurrent("and have been up for longer than a quarantine grant a lock after the pause", async ({
      after,
      locker,
    }) => {
      const client = await lockerOn(await startThree({ after }), { after, locker });
      await untilOld(client);
      expect(await client.locker.tryAcquire("job")).toBeDefined();
    });

    test
      .skipIf(!isRedis)
      .concurrent(
        "and were replicas wait, however long they have been up",
        async ({ after, locker, server }) => {
          const master = await server({ server: name });
          const replica = await startReplica(master);
          after(() => replica.stop());
          await eventually("a long uptime", async () => {
            const [, seconds] =
              /uptime_in_seconds:(\d+)/.exec(String(await replica.cli("INFO", "server"))) ?? [];
            return Number(seconds) * 1_000 > SETTINGS.maxValidityMs + 2_000;
          });
          await replica.cli("REPLICAOF", "NO", "ONE");

          const client = await lockerOn([replica], { after, locker });
          await expect(client.locker.tryAcquire("job")).rejects.toMatchObject({ code: "QUARANTINED" });
        },
      );
  });
}
