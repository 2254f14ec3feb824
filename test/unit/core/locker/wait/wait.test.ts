/** A default wait outlasts a quarantine (`src/core/locker/wait/wait.ts`). */
import { expect, test } from "vitest";
import type { Locker } from "../../../../../src/index.js";
import { startedStage } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";

const DEFAULTS = { ttlMs: undefined, waitMs: undefined, maxValidityMs: undefined } as const;
const QUARANTINE_MS = 32_304;

async function restarted(options: { readonly waitMs?: number } = {}): ReturnType<typeof startedStage> {
  const client = await startedStage({ n: 1, ...DEFAULTS, ...options });
  client.stage.memoryBackends[0]?.restart("kept");
  return client;
}

const job = (): void => undefined;
const CALLS: Readonly<Record<string, (locker: Locker) => Promise<unknown>>> = {
  acquire: async (locker) => (await locker.acquire("k")).release(),
  withLock: (locker) => locker.withLock("k", job),
  "a short withLock": (locker) => locker.withLock("k", { ttlMs: 500 }, job),
  "several keys": (locker) => locker.withLock(["a", "b"], job),
  "a reentrant withLock": (locker) => locker.withLock("k", { reentrant: true }, job),
  "a small semaphore": (locker) => locker.semaphore("k", { permits: 2 }).withPermit(job),
  "a large semaphore": (locker) => locker.semaphore("k", { permits: 20 }).withPermit(job),
  withRead: (locker) => locker.readWriteLock("k").withRead(job),
  withWrite: (locker) => locker.readWriteLock("k").withWrite(job),
};

test.each(Object.entries(CALLS))("%s waits out a restart, as do the calls behind it", async (_, call) => {
  const { stage, locker } = await restarted();
  const startedAt = stage.time.trueMs();
  await stage.wait(Promise.all([call(locker), call(locker), call(locker)]));
  expect(stage.time.trueMs() - startedAt).toBeGreaterThan(QUARANTINE_MS - 1);
  expect(stage.time.trueMs() - startedAt).toBeLessThan(QUARANTINE_MS + 3_000);
});

test.each(Object.entries(CALLS).filter(([name]) => name !== "a short withLock"))(
  "%s ends after 40 seconds, however often the backend restarts",
  async (_, call) => {
    const { stage, locker } = await restarted();
    const restart = async (): Promise<void> => {
      for (let i = 0; i < 10; i++) {
        await stage.time.sleep(15_000);
        stage.memoryBackends[0]?.restart("kept");
      }
    };
    void restart();
    const calling = call(locker);
    expect(Math.abs((await stage.lasting(calling)) - 40_000)).toBeLessThan(100);
    expect((await stage.error(calling)).code).toBe("QUARANTINED");
  },
);

test("an explicit wait is not extended, whether the call or the locker sets it", async () => {
  const byCall = await restarted();
  expect(await byCall.stage.lasting(byCall.locker.acquire("k", { waitMs: 20_000 }))).toBeLessThan(20_001);
  const byLocker = await restarted({ waitMs: 20_000 });
  expect(await byLocker.stage.lasting(byLocker.locker.acquire("k"))).toBeLessThan(20_001);
});

test("tryAcquire still doesn't wait, and its advice works", async () => {
  const { stage, locker } = await restarted();
  expect(await stage.lasting(tryWithDetails(locker, ["a", "b"]))).toBeLessThan(100);
  const failure = await stage.wait(tryWithDetails(locker, "k"));
  if (failure.acquired) expect.fail("it was granted");
  // A client that turns the restart guard off is rejected by a backend that others have used with it.
  expect(failure.error.message).not.toContain("restartGuard");
  await stage.time.advance(failure.retryAfterMs ?? 0);
  expect((await stage.wait(tryWithDetails(locker, "k"))).acquired).toBe(true);
});

test.each([
  [10_000, 40_000],
  [3_600_000, 40_000],
])(
  "a call with a TTL of %i ms waits %i ms for a holder, even after an earlier quarantine",
  async (ttlMs, waitMs) => {
    const { stage, locker } = await restarted();
    await stage.wait(locker.acquire("k", { keepAlive: true }));
    expect(
      Math.abs((await stage.lasting(locker.acquire("k", { ttlMs, keepAlive: false }))) - waitMs),
    ).toBeLessThan(100);
  },
);
