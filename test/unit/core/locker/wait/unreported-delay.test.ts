/** An overload on a store that doesn't report its delay on the wire. */
import { expect, test } from "vitest";
import type { FastPath } from "../../../../../src/core/store/store.js";
import type { Backend } from "../../../../../src/index.js";
import { createStage, startedClient } from "../stage.js";

/** The server can grant and release 50 locks a second. */
const SERVICE_MS = 10;

test("a locker serves its callers at twice the capacity, although patient calls keep winning", async () => {
  const stage = createStage({ n: 1, durable: [0] });
  const { time } = stage;
  const backend = stage.memoryBackends[0] as Backend;
  const { open } = backend;
  let busyUntil = 0;
  function awaitTurn(): Promise<void> {
    busyUntil = Math.max(busyUntil, time.trueMs()) + SERVICE_MS;
    return time.sleep(busyUntil - time.trueMs());
  }
  const openQueued: Backend["open"] = (deployment) => {
    const store = open(deployment);
    const fast = store.fast as FastPath;
    const acquire: FastPath["acquire"] = (...args) => awaitTurn().then(() => fast.acquire(...args));
    const release: FastPath["release"] = (...args) => awaitTurn().then(() => fast.release(...args));
    return { ...store, fast: { ...fast, acquire, release } };
  };
  Object.assign(backend, { open: openQueued });
  const { locker } = await startedClient(stage, { ttlMs: 30_000 });

  let served = 0;
  for (let call = 0; call < 4_000; call++) {
    if (call === 2_000) served = 0;
    const waitMs = call % 50 === 0 ? 40_000 : 1_000;
    locker.withLock(`key-${call}`, { waitMs }, () => served++).catch(() => undefined);
    await time.advance(10);
  }
  // In the last 20 seconds, the server had room for 1,000.
  expect(served).toBeGreaterThan(700);
});
