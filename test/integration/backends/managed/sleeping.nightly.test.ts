/** An idle locker closes its spare connections to every kind of server. */
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { test } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { waitUntil } from "../../../support/servers/wait-until.js";
import { allStores, start } from "../every/store.js";

const stores = (await allStores()).filter(
  (store, i, all) => store.server !== undefined && all.findIndex(({ kind }) => kind === store.kind) === i,
);

/** Redis has one for wake-ups. MongoDB has two for a read, and its driver has two that monitor the server. */
const MAX_IDLE: Readonly<Record<string, number>> = { redis: 2, mongodb: 4 };

await describeWithServer("redis-7", "an idle host", () => {
  test.concurrent.for(stores)(
    "closes its spare connections to $kind, and still locks",
    async (store, { after, locker }) => {
      const server = await start(store);
      after(() => server.stop());

      const open = new Set<Socket>();
      const meter = createServer((client) => {
        const upstream = connect(server.port, "127.0.0.1").on("error", () => client.destroy());
        open.add(client);
        client.on("error", () => undefined).on("close", () => (open.delete(client), upstream.destroy()));
        client.pipe(upstream).pipe(client);
      });
      await new Promise<void>((resolve) => meter.listen(0, "127.0.0.1", resolve));
      after(() => meter.close());

      const { port } = meter.address() as AddressInfo;
      const backends = [
        store.connect({ host: "127.0.0.1", port, dir: server.dir, place: "sleeping" }, after),
      ];
      const host = locker({ backends });
      await host.admin.bootstrap();

      // Some of these calls need more connections, and some have to wait for another locker.
      const rival = locker({ backends });
      const pause = (): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, 20));
      const held = await rival.acquire("key 0", { keepAlive: true });
      const [waiter, ...burst] = Array.from({ length: 30 }, (_, i) =>
        host.withLock(`key ${i}`, { waitMs: 60_000 }, pause),
      );
      await Promise.all(burst);
      await held.release();
      await Promise.all([waiter, rival.close()]);
      await waitUntil(
        { what: "spare connections are closed", timeoutMs: 30_000 },
        async () => open.size <= (MAX_IDLE[store.kind] ?? 1),
      );
      await host.withLock("after the pause", { waitMs: 0 }, () => undefined);
    },
  );
});
