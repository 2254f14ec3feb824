import { expect, test } from "vitest";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import type { Backend } from "../../../../../src/core/store/backend.js";
import { createLocker } from "../../../../../src/core/api/create-locker.js";
import { memory } from "../../../../../src/backends/memory.js";
import { DEFAULTS } from "../../../../../src/core/options/limits.js";
import { heartbeatIntervalMs } from "../../../../../src/core/protocol/bootstrap-pause.js";
import { createVirtualTime } from "../../../../../src/testing/index.js";
import { drain } from "../stage.js";

test("a heartbeat whose connection is replaced is repeated at once, not at the next beat", async () => {
  const time = createVirtualTime({ seed: 1, drain });
  const server = memory({ clock: time.backendClock() });
  const probedAtMs: number[] = [];
  let losesNextProbe = false;
  const backend: Backend = {
    ...server,
    open(deployment) {
      const store = server.open(deployment);
      return {
        ...store,
        async read(keys, intent) {
          if (keys.length === 0) probedAtMs.push(time.trueMs());
          if (!losesNextProbe) return store.read(keys, intent);
          losesNextProbe = false;
          throw new BackendError("BACKEND_TIMEOUT", { backend: "a", detail: "its connection was abandoned" });
        },
      };
    },
  };
  const locker = createLocker({ backends: [backend], system: time.process() });
  await time.until(locker.acquire("key", { ttlMs: 30_000 }), { limitMs: 10_000 });

  probedAtMs.length = 0;
  losesNextProbe = true;
  await time.advance(3_000);
  expect(losesNextProbe).toBe(false);
  expect(probedAtMs[1]).toBe(probedAtMs[0]);
});

test("a volatile backend is probed although another request to it hangs", async () => {
  const time = createVirtualTime({ seed: 1, drain });
  const server = memory({ clock: time.backendClock() });
  let probes = 0;
  const backend: Backend = {
    ...server,
    open(deployment) {
      const store = server.open(deployment);
      return {
        ...store,
        read(keys, intent) {
          if (keys.length === 0) probes++;
          return keys[0] === "hung" ? new Promise(() => undefined) : store.read(keys, intent);
        },
      };
    },
  };
  const locker = createLocker({ backends: [backend], system: time.process() });
  await time.until(locker.acquire("key", { ttlMs: 30_000 }), { limitMs: 10_000 });
  locker.admin.inspect("hung").catch(() => undefined);
  await time.advance(10);

  probes = 0;
  await time.advance(4 * heartbeatIntervalMs(DEFAULTS.maxValidityMs));
  expect(probes).toBeGreaterThan(0);
});
