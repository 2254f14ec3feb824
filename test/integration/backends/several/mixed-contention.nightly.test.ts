/**
 * Redis and etcd have wait queues, and memcached has none. Together they must serve every host, also with one
 * of them down.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { openLocker } from "../../../../src/config/index.js";
import { figure, test } from "../../../support/kit.js";
import { describeWithAllServers } from "../../../support/servers/needs.js";
import { startServer } from "../../../support/servers/start-server.js";

const QUORUM = ["redis-7", "etcd-3.5", "memcached-1.6.38"] as const;
const HOSTS = 12;
const TURNS = 5;
const HOLD_MS = 20;

const TROUBLES = [
  { trouble: "none", victim: undefined },
  ...QUORUM.flatMap((victim) => (["kill", "freeze"] as const).map((trouble) => ({ trouble, victim }))),
] as const;

await describeWithAllServers(QUORUM, "twelve hosts on one key of a mixed quorum", () => {
  test.for(TROUBLES)(
    "all get their turns within the default wait ($trouble $victim)",
    { timeout: 180_000 },
    async ({ trouble, victim }, { after }) => {
      const servers = await Promise.all(QUORUM.map((name) => startServer(name)));
      for (const server of servers) after(() => server.stop());
      const hosts = [];
      while (hosts.length < HOSTS) {
        const host = await openLocker({ backends: servers.map(({ url }) => url) });
        after(() => host.close());
        host.on("warning", () => undefined);
        if (hosts.length === 0) await host.admin.bootstrap();
        await host.withLock("warm-up", () => undefined);
        hosts.push(host);
      }
      if (victim !== undefined) await servers[QUORUM.indexOf(victim)]?.[trouble]();

      let holders = 0;
      let longestWaitMs = 0;
      const startedAtMs = performance.now();
      const working = hosts.map(async (host) => {
        for (let turn = 0; turn < TURNS; turn++) {
          const askedAtMs = performance.now();
          await host.withLock("k", async () => {
            longestWaitMs = Math.max(longestWaitMs, performance.now() - askedAtMs);
            expect(++holders).toBe(1);
            await sleep(HOLD_MS);
            holders--;
          });
        }
      });
      await Promise.all(working);

      const rate = (1_000 * HOSTS * TURNS) / (performance.now() - startedAtMs);
      figure(
        `mixed quorum, ${trouble} ${victim ?? ""}`,
        `${rate.toFixed(1)} locks/s, longest wait ${longestWaitMs.toFixed(0)} ms`,
      );
    },
  );
});
