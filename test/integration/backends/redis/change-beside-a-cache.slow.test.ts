/** A cache evicts the metadata record while `change-servers` reads and writes. */
import { expect } from "vitest";
import type { Backend } from "../../../../src/index.js";
import type { RunningRedis } from "../../../support/servers/redis-server.js";
import { backendsOn, test } from "../../../support/kit.js";

const QUICK = { maxValidityMs: 1_000, clockSkewMs: 0 } as const;

test("changeServers() finishes although a server loses its record while its locks are listed", async ({
  servers,
  client,
  locker,
}) => {
  const four = await servers(4);
  await locker({ ...QUICK, backends: backendsOn(four.slice(0, 3), client) }).admin.bootstrap();

  const [cache, ...others] = backendsOn(four, client) as [Backend, ...Backend[]];
  const evicting: Backend = {
    ...cache,
    open(deployment) {
      const store = cache.open(deployment);
      const list = store.list.bind(store);
      store.list = async (request) => {
        await (four[0] as RunningRedis).cli("DEL", "ql:meta");
        return list(request);
      };
      return store;
    },
  };
  const next = locker({ ...QUICK, backends: [evicting, ...others] });
  await next.admin.changeServers();
  expect(await next.withLock("job", { waitMs: 30_000 }, () => "ran")).toBe("ran");
});
