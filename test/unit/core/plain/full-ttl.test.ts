/** A long lock gets its full TTL after its call has won, and before that call resolves. */
import { describe, expect, test } from "vitest";
import { BackendError, type AcquireOptions, type Locker } from "../../../../src/index.js";
import { startedStage } from "../locker/stage.js";

const HOUR_MS = 3_600_000;
const MAX_VALIDITY_MS = 30_000;
const SETTINGS = { ttlMs: 10_000, maxValidityMs: MAX_VALIDITY_MS };
const LONG = { ttlMs: HOUR_MS, waitMs: 0 };

/** Resolves when the job starts. The job never ends. */
function started(call: (job: () => Promise<never>) => Promise<unknown>): Promise<void> {
  return new Promise((resolve, reject) => void call(() => new Promise(() => resolve())).catch(reject));
}

const unrenewed = (options: AcquireOptions): AcquireOptions => ({ ...options, keepAlive: false });

const KINDS: Record<string, (locker: Locker, options: AcquireOptions) => Promise<unknown>> = {
  "one key": (locker, options) => locker.acquire("k", unrenewed(options)),
  "several keys": (locker, options) => locker.acquire(["j", "k"], unrenewed(options)),
  withLock: (locker, options) => started((job) => locker.withLock("k", options, job)),
  "a permit": (locker, options) => locker.semaphore("k", { permits: 2 }).acquire(unrenewed(options)),
  "a read": (locker, options) => started((job) => locker.readWriteLock("k").withRead(options, job)),
  "a write": (locker, options) => started((job) => locker.readWriteLock("k").withWrite(options, job)),
};

async function setUp() {
  const client = await startedStage(SETTINGS);
  const { stage, links } = client;
  for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
  return {
    ...client,
    ...stage,
    /** The remaining times of all locks on the first backend. */
    async remainingMs(): Promise<number[]> {
      const session = stage.session(0);
      const { keys } = await session.list({ prefix: "", cursor: undefined, pageSize: 100 });
      const locks = await Promise.all(
        keys.filter((key) => !key.endsWith("gate")).map((key) => session.inspect(key)),
      );
      return locks.flatMap(({ lock }) => lock?.remainingMs ?? []);
    },
    async untilExtensionIsInFlight(): Promise<void> {
      for (let ms = 0; ms < 100 && links[0]?.calls.extend === 0; ms++) await stage.time.advance(1);
      expect(links[0]?.calls.extend).toBeGreaterThan(0);
    },
  };
}

describe.each(Object.entries(KINDS))("a long TTL for %s", (_, take) => {
  test("is not left behind by a process that dies during the attempt", async () => {
    const { locker, process, time, remainingMs } = await setUp();
    // The backends execute the acquires, but the process dies before it hears of that.
    void take(locker, LONG);
    for (let ms = 0; ms < 100 && (await remainingMs()).length === 0; ms++) await time.advance(1);
    process.crash();
    expect(await remainingMs()).not.toEqual([]);
    await time.advance(MAX_VALIDITY_MS);
    expect(await remainingMs()).toEqual([]);
  });

  test("is stored when the call resolves, even after a three-second outage right after the win", async () => {
    const { locker, links, time, wait, remainingMs, untilExtensionIsInFlight } = await setUp();
    const taking = take(locker, LONG);
    await untilExtensionIsInFlight();
    for (const link of links) link.kill();
    void time.sleep(3_000).then(() => links.forEach((link) => link.revive()));
    await wait(taking);
    expect(new Set((await remainingMs()).map((ms) => Math.round(ms / 1_000)))).toEqual(new Set([3_600]));
  });

  test("that can't be confirmed fails the call, and is released when the backends recover", async () => {
    const { locker, links, time, error, events, remainingMs, untilExtensionIsInFlight } = await setUp();
    const taking = take(locker, LONG);
    await untilExtensionIsInFlight();
    for (const link of links) link.hang();
    const { code, message } = await error(taking);
    expect([code, message]).toEqual([
      "NO_QUORUM",
      expect.stringContaining("could not be extended to its full TTL"),
    ]);
    expect([events("acquired").length, events("acquireFailed").length, locker.status().leases]).toEqual([
      0, 1, 0,
    ]);

    for (const link of links) link.resume();
    await time.advance(5_000);
    expect(await remainingMs()).toEqual([]);
  });

  test("that two backends refuse doesn't blame the third, whose reply is on its way", async () => {
    const { locker, links, error, untilExtensionIsInFlight } = await setUp();
    const taking = take(locker, LONG);
    await untilExtensionIsInFlight();
    links[0]?.setDelay({ toMs: [20, 20], backMs: [20, 20] });
    for (const link of links.slice(1))
      link.refuse(new BackendError("BACKEND_AUTH", { backend: link.name, detail: "wrong password" }));
    const { message } = await error(taking);
    expect(message).toContain(": b2 and b3 failed (wrong password). Check the username");
  });

  test("is acquired again if the outage outlasts the lease, but not the wait", async () => {
    const { locker, links, time, wait, remainingMs, untilExtensionIsInFlight } = await setUp();
    const taking = take(locker, { ...LONG, waitMs: 120_000 });
    await untilExtensionIsInFlight();
    for (const link of links) link.kill();
    void time.sleep(40_000).then(() => links.forEach((link) => link.revive()));
    await wait(taking);
    expect(Math.max(...(await remainingMs()))).toBeGreaterThan(HOUR_MS - 1_000);
  });

  test.each(["ABORTED", "CLOSED"])("is released if the call is %s during the extension", async (code) => {
    const { locker, time, wait, error, remainingMs, untilExtensionIsInFlight } = await setUp();
    const abort = new AbortController();
    const taking = take(locker, { ...LONG, signal: abort.signal });
    await untilExtensionIsInFlight();
    if (code === "ABORTED") abort.abort();
    else void locker.close();
    expect((await error(taking)).code).toBe(code);
    await wait(locker.close());
    await time.advance(100);
    expect(await remainingMs()).toEqual([]);
  });
});

test.each([
  ["several keys", "k"],
  ["a write", "k#slot-16"],
])("the locks of %s stay short while the call waits for the last one", async (kind, last) => {
  const { locker, client, time, wait, remainingMs } = await setUp();
  await wait(client(SETTINGS).locker.acquire(last));
  void KINDS[kind]?.(locker, { ...LONG, waitMs: 120_000 });
  await time.advance(45_000);
  // A call for several keys holds none of them while it waits for long.
  expect((await remainingMs()).length > 1).toBe(kind === "a write");
  expect(Math.max(...(await remainingMs()))).toBeLessThanOrEqual(MAX_VALIDITY_MS);
});

test("a member that missed the full TTL gets the lock back after its short one has expired", async () => {
  const { locker, links, time, wait, remainingMs, untilExtensionIsInFlight } = await setUp();
  const taking = locker.acquire("k", unrenewed(LONG));
  await untilExtensionIsInFlight();
  links[0]?.kill();
  await wait(taking);
  await time.advance(40_000);
  expect(await remainingMs()).toEqual([]);

  links[0]?.revive();
  await time.advance(11_000);
  expect(await remainingMs()).toHaveLength(1);
});
