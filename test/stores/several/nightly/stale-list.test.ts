/**
 * A client whose stale list names only A holds a lock there. A is further away than B and C, and has to be
 * dialed.
 */
import { expect, onTestFinished, test } from "vitest";
import { openLocker } from "../../../../src/config/index.js";
import type { Locker } from "../../../../src/index.js";
import { initServers } from "../../../tools/init-servers.js";
import { describeWithServer } from "../../../tools/servers/needs.js";
import { startServer } from "../../../tools/servers/start-server.js";
import { startTcpProxy } from "../../../tools/servers/tcp-proxy.js";

async function lockerOn(urls: readonly string[]): Promise<Locker> {
  const locker = await openLocker({ env: { QUORUM_LOCK_BACKENDS: urls.join(",") } });
  locker.on("warning", () => undefined);
  onTestFinished(async () => void (await locker.close()));
  return locker;
}

for (const server of ["redis-7", "memcached-1.6.38"] as const) {
  await describeWithServer(server, "a restarted member that a stale client has taken", (name) => {
    test("keeps a new client from getting the same lock", async () => {
      const [a, b, c] = await Promise.all([startServer(name), startServer(name), startServer(name)]);
      const proxy = await startTcpProxy({ targetPort: a.port, delayMs: 3 });
      onTestFinished(async () => void (await Promise.all([proxy.close(), a.stop(), b.stop(), c.stop()])));
      const farUrl = a.url.replace(`:${a.port}`, `:${proxy.port}`);
      const urls = [farUrl, b.url, c.url];

      await initServers(urls);
      await a.restart("lost");
      await initServers([farUrl]);
      const lease = await (await lockerOn([farUrl])).acquire("job", { waitMs: 60_000 });

      const rival = await lockerOn(urls);
      expect(await rival.tryAcquire("job")).toBeUndefined();
      expect(lease.remainingMs).toBeGreaterThan(0);
      await lease.release();
    });
  });
}
