import { expect, test } from "vitest";
import { createLocker } from "../../../../src/api/create-locker.js";
import { memory } from "../../../../src/backends/memory.js";
import type { Backend } from "../../../../src/store/backend.js";
import { createVirtualTime } from "../../../../src/testing/index.js";
import { drain } from "../stage.js";

test.for([
  [20_000, 1],
  [3_600_000, 0],
] as const)("an early end extends a dead holder's lock of %i ms %i times", async ([ttlMs, expected]) => {
  const time = createVirtualTime({ seed: 1, drain });
  const servers = [1, 2, 3].map(() => memory({ clock: time.backendClock() }));
  const holder = time.process();
  await time.until(
    createLocker({ backends: servers, system: holder, fanOut: "all" }).acquire("dead", { ttlMs }),
    {
      limitMs: 10_000,
    },
  );
  await time.advance(100);
  holder.crash();

  let extensions = 0;
  const counting = (server: Backend): Backend => ({
    ...server,
    open(deployment) {
      const store = server.open(deployment);
      return {
        ...store,
        fast: undefined,
        swap(key, ...rest) {
          if (key === "dead") extensions++;
          return store.swap(key, ...rest);
        },
      };
    },
  });
  const bystander = createLocker({ backends: servers.map(counting), system: time.process() });
  await time.until(bystander.acquire("other"), { limitMs: 10_000 });

  servers[0]?.restart("kept");
  await time.advance(2_000);
  expect(bystander.status().backends[0]?.state).toBe("quarantined");
  await time.advance(6_000);
  expect([bystander.status().backends[0]?.state, extensions]).toEqual(["voting", expected]);
});
