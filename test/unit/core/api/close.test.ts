import { once } from "node:events";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import type { Backend, CloseOptions, Locker } from "../../../../src/index.js";
import { BackendError, createLocker } from "../../../../src/index.js";
import { watchLife } from "../../../support/watch-life.js";
import { createStage, startedClient, startedStage } from "../locker/stage.js";
import { faulty } from "../../../../src/testing/index.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

describe("close()", () => {
  test("ends a backoff and an attempt in flight with CLOSED", async () => {
    const { stage, ...holder } = await startedStage();
    await stage.wait(holder.locker.acquire("held", { ttlMs: 60_000, keepAlive: false }));
    const { locker, links } = await startedClient(stage);
    const pausing = locker.acquire("held");
    await stage.time.advance(100);
    for (const link of links) link.hang();
    const asking = locker.acquire("free");
    for (const each of [pausing, asking]) each.catch(() => undefined);
    const closing = locker.close();
    expect((await stage.error(pausing)).code).toBe("CLOSED");
    expect((await stage.error(asking)).code).toBe("CLOSED");
    await stage.wait(closing);
  });

  test("removes its waiters from the queues, so that the next release frees the key for anyone", async () => {
    const stage = createStage();
    const [holder, waiter, other] = [
      await startedClient(stage),
      await startedClient(stage),
      await startedClient(stage),
    ];
    const lease = await stage.wait(holder.locker.acquire("k", { ttlMs: 60_000, keepAlive: false }));
    const waits = waiter.locker.acquire("k", { waitMs: 60_000 });
    waits.catch(() => undefined);
    await stage.time.advance(300);
    await stage.wait(waiter.locker.close());
    expect((await stage.error(waits)).code).toBe("CLOSED");
    await stage.wait(lease.release());
    expect((await stage.wait(tryWithDetails(other.locker, "k"))).acquired).toBe(true);
  });

  test.each<[string, (locker: Locker, lock: string) => Promise<unknown>]>([
    ["a write", (locker) => locker.readWriteLock("data").withWrite({ waitMs: 60_000 }, () => undefined)],
    ["several keys", (locker, key) => locker.acquire(["a", key], { waitMs: 60_000 })],
  ])(
    "releases the keys of a call that was waiting for more, on stores without wake-ups: %s",
    async (_, wait) => {
      const stage = createStage();
      for (const memory of stage.memoryBackends) {
        const open = memory.open.bind(memory);
        vi.spyOn(memory, "open").mockImplementation((deployment) => {
          const { wakeUps: _, ...store } = open(deployment);
          return store;
        });
      }
      const [holder, waiter] = [await startedClient(stage), await startedClient(stage)];
      await stage.wait(holder.locker.acquire("data#slot-3", { ttlMs: 60_000, keepAlive: false }));
      const waits = wait(waiter.locker, "data#slot-3");
      waits.catch(() => undefined);
      await stage.time.advance(500);
      await stage.wait(waiter.locker.close());
      expect((await stage.error(waits)).code).toBe("CLOSED");
      for (const key of ["a", "data#slot-1", "data#slot-gate"]) {
        expect(await stage.owners(key), key).toEqual([undefined, undefined, undefined]);
      }
    },
  );

  test('ends leases as lost with the reason "closed", and does not release them', async () => {
    const { stage, locker, events } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { keepAlive: true }));
    const { signal } = lease;
    await stage.wait(locker.close());
    expect(signal.reason).toMatchObject({ code: "LEASE_LOST", reason: "closed" });
    expect(lease.remainingMs).toBe(0);
    expect(events("lost")).toMatchObject([{ reason: "closed" }]);
    expect((await stage.owners("key")).filter((owner) => owner !== undefined)).toHaveLength(3);
    expect((await stage.error(lease.extend())).code).toBe("LEASE_LOST");
    expect(await stage.wait(lease.release())).toBe("unknown");
  });

  test("doesn't keep the process alive for a callback that is still running, even if a backend hangs", async () => {
    const stage = createStage();
    const system = stage.time.process();
    const isKeptAlive = watchLife(system);
    const links = stage.memoryBackends.map((backend) => faulty(backend, stage.time));
    const locker = createLocker({ backends: links, system, ttlMs: 1_000 });
    void locker.withLock("key", () => new Promise(() => undefined));
    await stage.time.advance(2_000);
    links[0]?.hang();
    expect(isKeptAlive()).toBe(true);

    await stage.wait(locker.close());
    await stage.time.advance(10_000);
    expect([isKeptAlive(), (await stage.owners("key")).filter(Boolean).length]).toEqual([false, 2]);
  });

  test("makes a running callback's assertHeld throw, although its lease goes on", async () => {
    const { stage, locker } = await startedStage();
    let remainingMs = 0;
    const call = locker.withLock("key", async (lease) => {
      await locker.close();
      ({ remainingMs } = lease);
      lease.assertHeld();
    });
    expect(await stage.error(call)).toMatchObject({ code: "LEASE_LOST", reason: "closed", returned: false });
    expect(remainingMs).toBeGreaterThan(0);
  });

  test("starts no further callback under a lease that it keeps for a running one", async () => {
    const { stage, locker } = await startedStage();
    const reentrant = { reentrant: true };
    let inner: unknown;
    const outer = locker.withLock("key", reentrant, async () => {
      await locker.close();
      inner = await locker.withLock("key", reentrant, () => "ran").catch((error: unknown) => error);
    });
    expect(await stage.error(outer)).toMatchObject({ code: "LEASE_LOST", reason: "closed", returned: true });
    expect(inner).toMatchObject({ code: "CLOSED" });
  });

  test("leaves no timer, whatever was going on", async () => {
    const { stage, locker, links } = await startedStage();
    await stage.wait(locker.acquire("kept", { keepAlive: true }));
    links[0]?.kill();
    links[1]?.hang();
    for (const key of ["a", "b"]) locker.acquire(key).catch(() => undefined);
    await stage.time.advance(700);
    await stage.wait(locker.close());
    expect(await stage.atRest()).toBe(true);
  });

  test("may be called again, and all later calls reject with CLOSED", async () => {
    const { stage, locker } = await startedStage();
    await stage.wait(Promise.all([locker.close(), locker.close(), locker[Symbol.asyncDispose]()]));
    expect((await stage.error(locker.acquire("key"))).code).toBe("CLOSED");
    expect((await stage.error(locker.tryAcquire("key"))).code).toBe("CLOSED");
    expect((await stage.error(locker.withLock("key", () => 1))).code).toBe("CLOSED");
  });

  test("is bounded when backends hang", async () => {
    const { stage, locker, links } = await startedStage();
    for (const link of links) link.hang();
    await stage.wait(tryWithDetails(locker, "key"));
    expect(await stage.lasting(locker.close())).toBeLessThanOrEqual(2_000);
  });

  test("waits for releases in flight, even if other backends have decided their outcome", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    links[2]?.setDelay({ toMs: [500, 500], backMs: [0, 0] });
    expect(await stage.wait(lease.release())).toBe("released");
    await stage.wait(locker.close());
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("does not blame a backend for replies that it no longer waits for", async () => {
    const { stage, locker, links, events } = await startedStage({ ttlMs: 60_000 });
    for (const link of links) link.setDelay({ toMs: [2_000, 2_000], backMs: [0, 0] });
    const acquiring = locker.acquire("key");
    acquiring.catch(() => undefined);
    await stage.time.advance(10);
    await stage.wait(locker.close());
    await stage.time.advance(5_000);
    expect(events("backendError")).toEqual([]);
  });

  test.each(["CLOSED", "ABORTED"])("in the same tick as a win leaves no lock behind: %s", async (code) => {
    const ends = new Set<string>();
    for (let turns = 0; turns < 60; turns++) {
      const stage = createStage();
      const locker = createLocker({
        backends: stage.memoryBackends,
        system: stage.time.process(),
        ttlMs: 1_000,
      });
      await stage.wait(locker.withLock("warm", () => undefined));
      const abort = new AbortController();
      const acquiring = locker.acquire("key", { keepAlive: true, signal: abort.signal });
      const outcome = acquiring.catch((error: { code: string }) => error.code);
      for (let turn = 0; turn < turns; turn++) await Promise.resolve();
      if (code === "CLOSED") void locker.close();
      else abort.abort();
      const lease = await stage.wait(outcome);
      const isRefused = typeof lease === "string";
      ends.add(isRefused ? lease : lease.toJSON().state);
      if (!isRefused && code === "ABORTED") await stage.wait(lease.release());
      // The lock of a closed lease is not extended, so it expires.
      await stage.time.advance(isRefused ? 10 : 5_000);
      expect(await stage.owners("key"), `after ${turns} turns`).toEqual([undefined, undefined, undefined]);
    }
    expect([...ends]).toEqual([code, code === "CLOSED" ? "closed" : "held"]);
  });
});

describe("close({ drainMs })", () => {
  test("lets jobs finish under extended leases, releases their locks, and then rejects new calls", async () => {
    const { stage, locker } = await startedStage();
    const waiting = await startedClient(stage);
    // Five times the TTL of its lock.
    const job = locker.withLock("key", () => stage.time.sleep(5_000).then(() => "done"));
    await stage.time.advance(10);
    const next = waiting.locker.acquire("key", { waitMs: 60_000 });
    const closing = locker.close({ drainMs: 30_000 });
    expect(await stage.wait(locker.withLock("other", () => "ran"))).toBe("ran");
    expect(await stage.wait(job)).toBe("done");
    expect((await stage.error(locker.acquire("other"))).code).toBe("CLOSED");
    expect(await stage.wait(closing)).toEqual({ unreleased: [] });
    expect(await stage.lasting(next)).toBeLessThan(100);
    expect(await stage.lasting(closing)).toBe(0);
  });

  test("ends waits with CLOSED, including waits for its own locks", async () => {
    const { stage, locker } = await startedStage();
    const job = locker.withLock("key", () => stage.time.sleep(500));
    await stage.time.advance(10);
    const wait = locker.acquire("key", { waitMs: 60_000 });
    wait.catch(() => undefined);
    await stage.time.advance(10);
    const closing = locker.close({ drainMs: 1_000 });
    expect((await stage.error(wait)).code).toBe("CLOSED");
    await stage.wait(Promise.all([job, closing]));
  });

  test("reports the unreleased leases, and ends them like any close", async () => {
    const { stage, locker } = await startedStage({ label: "web-1" });
    const lease = await stage.wait(locker.acquire("endless", { keepAlive: true }));
    const done = await stage.wait(locker.acquire("done", { keepAlive: true }));
    const startedAt = stage.time.trueMs();
    const closing = locker.close({ drainMs: 2_500 });
    await stage.time.advance(100);
    await stage.wait(done.release());
    const { unreleased: left } = await stage.wait(closing);
    expect(left).toMatchObject([{ key: "endless", token: lease.token, label: "web-1", state: "held" }]);
    expect(stage.time.trueMs() - startedAt).toBeCloseTo(2_500, -1);
    expect(lease.toJSON().state).toBe("closed");
    expect(await stage.atRest()).toBe(true);
  });

  test("is cut short by a close() without options", async () => {
    const { stage, locker } = await startedStage();
    await stage.wait(locker.acquire("endless", { keepAlive: true }));
    const closing = locker.close({ drainMs: 60_000 });
    await stage.time.advance(100);
    expect(await stage.lasting(locker.close())).toBeLessThan(1_000);
    expect((await stage.wait(closing)).unreleased).toHaveLength(1);
  });

  test("frees a lock even if its release has to wait for an extension", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    for (const link of links) link.setDelay({ toMs: [100, 100], backMs: [100, 100] });
    lease.extend().catch(() => undefined);
    void lease.release();
    await stage.wait(locker.close({ drainMs: 10_000 }));
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test.each([{ drainMs: -1 }, { drainMs: "5s" }, { drain: 5 }])("rejects %j", async (options) => {
    const { stage, locker } = await startedStage();
    expect((await stage.error(locker.close(options as CloseOptions))).code).toBe("INVALID_OPTION");
    await stage.wait(locker.acquire("still open"));
  });
});

describe("createLocker", () => {
  test("closes what it has opened if a later backend fails to open", async () => {
    let open = 0;
    const counting = (backend: Backend): Backend => ({
      ...backend,
      open(deployment) {
        open++;
        const store = backend.open(deployment);
        return {
          ...store,
          close: async () => {
            open--;
            await store.close();
          },
        };
      },
    });
    const refusing: Backend = {
      ...memory(),
      open() {
        throw new BackendError("BACKEND_UNSUPPORTED", { backend: "x", detail: "no metadata record" });
      },
    };
    expect(() => createLocker({ backends: [counting(memory()), counting(memory()), refusing] })).toThrow(
      expect.objectContaining({ code: "BACKEND_UNSUPPORTED" }),
    );
    await Promise.resolve();
    expect(open).toBe(0);
  });
});

describe("close() warns of a callback that it cuts off", () => {
  const forever = (): Promise<never> => new Promise(() => undefined);

  async function warnedKeys(use: (locker: Locker, sleep: (ms: number) => Promise<void>) => Promise<unknown>) {
    const { stage, locker, events } = await startedStage();
    use(locker, stage.time.sleep).catch(() => undefined);
    await stage.time.advance(100);
    await stage.wait(locker.close({ drainMs: 2_000 }));
    return events("warning").flatMap(({ code, key }) => (code === "CALLBACK_CUT_OFF" ? [key] : []));
  }

  test.each<[string, (locker: Locker) => Promise<unknown>]>([
    ["a lock", (locker) => locker.withLock("job", forever)],
    ["a minimum hold", (locker) => locker.tryWithLock("job", { minHoldMs: 5_000 }, forever)],
    ["several keys", (locker) => locker.withLock(["job", "another"], forever)],
    ["a reentrant lock", (locker) => locker.withLock("job", { reentrant: true }, forever)],
    ["a permit", (locker) => locker.semaphore("job", { permits: 3 }).withPermit(forever)],
    ["a reader", (locker) => locker.readWriteLock("job").withRead(forever)],
    ["a writer", (locker) => locker.readWriteLock("job").withWrite(forever)],
    [
      "a lock inside a leader",
      (locker) => locker.runAsLeader("leader", () => locker.withLock("job", forever)),
    ],
  ])("once, under the caller's key: %s", async (_, use) => {
    expect(await warnedKeys(use)).toEqual(["job"]);
  });

  test("but not of a leader, a callback that ends in the drain, or one that has timed out", async () => {
    expect(await warnedKeys((locker) => locker.runAsLeader("job", forever))).toEqual([]);
    expect(await warnedKeys((locker, sleep) => locker.withLock("job", () => sleep(1_000)))).toEqual([]);
    expect(await warnedKeys((locker) => locker.withLock("job", { callbackTimeoutMs: 50 }, forever))).toEqual(
      [],
    );
  });

  test("without a logger, before it resolves, even if the callback stops at once", async () => {
    const printed: unknown[] = [];
    const print = (warning: Error): void => void printed.push(warning);
    const listeners = process.listeners("warning");
    process.removeAllListeners("warning").on("warning", print);
    onTestFinished(() => listeners.forEach((each) => process.off("warning", print).on("warning", each)));

    const locker = createLocker({ backends: [memory()] });
    await new Promise<void>((started) => {
      const stopped = locker.withLock("job", ({ signal }) => (started(), once(signal, "abort")));
      stopped.catch(() => undefined);
    });
    await locker.close();
    expect(printed).toMatchObject([{ code: "CALLBACK_CUT_OFF", message: expect.stringContaining('"job"') }]);
  });
});
