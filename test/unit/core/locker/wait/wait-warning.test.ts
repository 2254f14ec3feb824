/** The warning that an application without a logger gets while a call waits. */
import { Redis } from "ioredis";
import { MongoClient } from "mongodb";
import { expect, onTestFinished, test, vi } from "vitest";
import { createLocker } from "../../../../../src/core/api/create-locker.js";
import { memory } from "../../../../../src/backends/memory.js";
import { mongodb } from "../../../../../src/backends/mongodb.js";
import { redis } from "../../../../../src/backends/redis.js";
import { useVirtualProcess } from "../virtual-process.js";
import { captureWarnings } from "../../../../support/capture-warnings.js";

const LIMIT = { limitMs: 60_000 };

test.each([
  ["Redis", () => redis(new Redis("redis://127.0.0.1:1", { lazyConnect: true }))],
  [
    "MongoDB",
    () => {
      const client = new MongoClient("mongodb://127.0.0.1:1/locks");
      onTestFinished(() => client.close());
      return mongodb(client);
    },
  ],
])("a user whose %s is not running is warned while the call is still waiting", async (_, open) => {
  const time = useVirtualProcess();
  const warnings = captureWarnings(/^LONG_WAIT/);
  const locker = createLocker({ backends: [open()] });
  const refused = new Promise((resolve) => locker.on("backendError", resolve));
  const end = new AbortController();
  const outcome = locker.acquire("a", { signal: end.signal }).catch((error: unknown) => error);

  await refused;
  await time.advance(1_500);
  // The warning follows an attempt, and a driver fails that in real time.
  await vi.waitUntil(() => warnings.length > 0, { timeout: 20_000 });
  expect(warnings).toEqual([
    expect.stringMatching(
      /^still waiting: no quorum .*: (redis|mongodb):127\.0\.0\.1:1 failed .*ECONNREFUSED/,
    ),
  ]);

  end.abort();
  expect(await time.until(outcome, LIMIT)).toMatchObject({ code: "ABORTED" });
  await Promise.all([locker.close(), time.advance(LIMIT.limitMs)]);
});

test.each([
  ["is reported on a terminal", true, [expect.stringMatching(/held/)]],
  ["is not reported in the log of a service", false, []],
])("a wait for a held lock %s", async (_, isTerminal, expected) => {
  const { isTTY } = process.stderr;
  onTestFinished(() => void (process.stderr.isTTY = isTTY));
  process.stderr.isTTY = isTerminal;
  const time = useVirtualProcess();
  const warnings = captureWarnings(/^LONG_WAIT/);
  const backends = [memory({ clock: time.backendClock() })];

  await time.until(createLocker({ backends }).acquire("k", { ttlMs: 30_000, keepAlive: false }), LIMIT);
  const waiting = createLocker({ backends }).acquire("k", { waitMs: 20_000 });
  await expect(time.until(waiting, LIMIT)).rejects.toMatchObject({ code: "LOCK_HELD" });
  expect(warnings).toEqual(expected);
});

test("a wait for a full semaphore doesn't advise reentrancy, although this process holds the permits", async () => {
  const { isTTY } = process.stderr;
  onTestFinished(() => void (process.stderr.isTTY = isTTY));
  process.stderr.isTTY = true;
  const time = useVirtualProcess();
  const warnings = captureWarnings(/^LONG_WAIT/);
  const encoders = createLocker({ backends: [memory({ clock: time.backendClock() })] }).semaphore("encoder", {
    permits: 2,
  });

  for (let i = 0; i < 2; i++) await time.until(encoders.acquire({ ttlMs: 30_000, keepAlive: false }), LIMIT);
  await expect(time.until(encoders.acquire({ waitMs: 20_000 }), LIMIT)).rejects.toMatchObject({
    code: "LOCK_HELD",
  });
  expect(warnings).toEqual([expect.stringMatching(/"encoder#permit-\d" is held by another owner/)]);
});
