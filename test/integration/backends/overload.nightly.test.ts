/** Hosts keep asking for more locks than a real server can grant. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { startThrottle } from "../../support/servers/throttle.mjs";
import { initBackends } from "../../support/init-servers.js";
import { figure, test } from "../../support/kit.js";
import { allStores, describeStore, start } from "./every/store.js";

const HOSTS = 4;
const CALLS_PER_SECOND = 200;
const COST_MS = 20;
/** Without any batching, no store needs more than five requests for a lock. */
const MIN_LOCKS_PER_SECOND = 1_000 / COST_MS / 5;
const PLACE = "overload";

for (const store of await allStores()) {
  if (store.server === undefined) continue;
  await describeStore(store, "deployment", () => {
    test(
      "an overloaded server keeps granting locks, and holders keep theirs",
      { timeout: 120_000 },
      async ({ locker, after }) => {
        const server = await start(store);
        after(() => server.stop());
        const throttle = await startThrottle(
          { url: `tcp://127.0.0.1:${server.port}`, port: server.port },
          { after },
        );
        const address = {
          host: "127.0.0.1",
          port: Number(new URL(throttle.url).port),
          dir: server.dir,
          place: PLACE,
        };
        await initBackends({ backends: [store.connect(address, after)] });
        const hosts = Array.from({ length: HOSTS }, () =>
          locker({ backends: [store.connect(address, after)], ttlMs: 10_000, waitMs: 30_000 }),
        );
        const leases = await Promise.all(
          hosts.map((host, i) => host.acquire(`held-${i}`, { keepAlive: true })),
        );

        let [calls, locks] = [0, 0];
        const callAll = (): void => {
          // A call that fails shows in the rate.
          for (const host of hosts) host.withLock(`key-${calls++}`, () => locks++).catch(() => undefined);
        };
        throttle.costMs = COST_MS;
        const timer = setInterval(callAll, (1_000 * HOSTS) / CALLS_PER_SECOND);
        await sleep(10_000);
        locks = 0;
        await sleep(10_000);
        clearInterval(timer);
        throttle.costMs = 0;

        figure(`${store.kind}: locks under overload`, `${Math.round(locks / 10)} per second`);
        expect(locks / 10).toBeGreaterThan(MIN_LOCKS_PER_SECOND);
        expect(leases.filter(({ signal }) => signal.aborted)).toEqual([]);
      },
    );
  });
}
