/** What a leader candidate costs each store while another host leads. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { initBackends } from "../../support/init-servers.js";
import { figure, test } from "../../support/kit.js";
import { startTcpProxy } from "../../support/servers/tcp-proxy.js";
import { allStores, describeStore, start } from "./every/store.js";

const CANDIDATES = 12;
const SECONDS = 15;
const PLACE = "candidates";

for (const store of await allStores()) {
  if (store.server === undefined) continue;
  await describeStore(store, "deployment", () => {
    test(
      "an idle candidate sends at most 1.5 requests per second",
      { timeout: 120_000 },
      async ({ locker, after }) => {
        const server = await start(store);
        after(() => server.stop());
        const proxy = await startTcpProxy({ targetPort: server.port });
        after(() => proxy.close());
        const backendAt = (port: number) =>
          store.connect({ host: "127.0.0.1", port, dir: server.dir, place: PLACE }, after);
        const host = (port: number) => locker({ backends: [backendAt(port)], ttlMs: 10_000 });
        await initBackends({ backends: [backendAt(server.port)] });
        const leader = await host(server.port).acquire("k", { keepAlive: true, waitMs: 30_000 });
        const requests = async (): Promise<number> =>
          store.kind === "etcd" ? etcdRequests(server.port) : proxy.requests;
        const measureRate = async (): Promise<number> => {
          const [before, since] = [await requests(), performance.now()];
          await sleep(1_000 * SECONDS);
          return (1_000 * ((await requests()) - before)) / (performance.now() - since);
        };
        // etcd's own count includes the leader, which doesn't use the proxy.
        const leaderRate = store.kind === "etcd" ? await measureRate() : 0;

        const candidates = Array.from({ length: CANDIDATES }, () => host(proxy.port));
        for (const each of candidates) await each.withLock("warm-up", { waitMs: 30_000 }, () => undefined);
        const campaigns = candidates.map((each) => each.runAsLeader("k", {}, (lease) => lease.release()));

        await sleep(3_000);
        const rate = ((await measureRate()) - leaderRate) / CANDIDATES;
        await leader.release();
        await Promise.all(campaigns);
        figure(`${store.kind}: requests of an idle candidate`, `${rate.toFixed(2)} per second`);
        expect(rate).toBeLessThanOrEqual(1.5);
      },
    );
  });
}

/** The proxy would also count HTTP/2's own frames. */
async function etcdRequests(port: number): Promise<number> {
  const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  const counts = [...metrics.matchAll(/^grpc_server_msg_received_total\S* (\d+)$/gm)];
  // Under another name for this metric, every candidate would seem to send nothing.
  expect(counts).not.toEqual([]);
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}
