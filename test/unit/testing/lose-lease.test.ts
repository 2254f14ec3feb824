import { expect, onTestFinished, test, vi } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { memoryGuard, type LeaseLike, type MultiLeaseLike } from "../../../src/guard/memory.js";
import { createLocker, isLockLost, type Lease, type Locker } from "../../../src/index.js";
import { loseLease } from "../../../src/testing/index.js";

type AnyLease = Pick<Lease, "signal" | "remainingMs">;
type Hold = (locker: Locker, work: (lease: AnyLease) => Promise<unknown>) => Promise<unknown>;

const KINDS: Readonly<Record<string, Hold>> = {
  "a manual lease": async (locker, work) => work(await locker.acquire("k")),
  "a callback's lease": (locker, work) => locker.withLock("k", work),
  "a reentrant lease": (locker, work) =>
    locker.withLock("k", { reentrant: true }, () => locker.withLock("k", { reentrant: true }, work)),
  "a lease with a minimum hold": (locker, work) => locker.tryWithLock("k", { minHoldMs: 60_000 }, work),
  "a lease on several keys": (locker, work) => locker.withLock(["k", "l", "m"], work),
  "a permit": (locker, work) => locker.semaphore("k", { permits: 1 }).withPermit(work),
  "a write lease": (locker, work) => locker.readWriteLock("k").withWrite(work),
  async "a leader's lease"(locker, work) {
    const stop = new AbortController();
    await locker.runAsLeader("k", { signal: stop.signal }, (lease) =>
      work(lease).finally(() => stop.abort()),
    );
  },
};

function setUp() {
  const backends = [memory()];
  const [locker, rival] = [createLocker({ backends }), createLocker({ backends })];
  const events: unknown[] = [];
  locker.on("lost", ({ reason }) => events.push(reason));
  locker.on("writeRejected", ({ code }) => events.push(code));
  for (const each of [locker, rival]) {
    each.on("warning", () => undefined);
    onTestFinished(async () => void (await each.close()));
  }
  return { locker, rival, events };
}

function errorOf(call: () => unknown): unknown {
  try {
    return void call();
  } catch (error) {
    return error;
  }
}

test.for(Object.entries(KINDS))(
  "%s is lost at once under fake timers, refused by a guard, and free for the next holder",
  async ([, hold]) => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const { locker, rival, events } = setUp();
    const guard = memoryGuard();
    const write = (lease: AnyLease) =>
      errorOf(() => guard.check(lease as never as LeaseLike | MultiLeaseLike));
    const seen: unknown[] = [];

    await hold(locker, async (lease) => {
      const freed = loseLease(lease);
      seen.push(lease.remainingMs, isLockLost(lease.signal.reason), write(lease));
      await freed;
      await hold(rival, async (next) => seen.push(write(next)));
      seen.push(write(lease));
    }).catch((error: unknown) => expect(error).toMatchObject({ code: "LEASE_LOST", reason: "revoked" }));

    expect(seen).toMatchObject([0, true, { code: "ROLLED_BACK" }, undefined, { code: "STALE_TOKEN" }]);
    expect(events).toContain("revoked");
    expect(events.filter((each) => each !== "revoked")).toEqual(["ROLLED_BACK", "STALE_TOKEN"]);
  },
);

test("a read lease is lost too", async () => {
  const outcome = setUp().locker.readWriteLock("k").withRead(loseLease);
  await expect(outcome).rejects.toMatchObject({ code: "LEASE_LOST" });
});

test("a lock that was detached is left alone", async () => {
  const { locker, rival, events } = setUp();
  const lease = await locker.acquire("k", { keepAlive: false });
  await lease.detach();
  await loseLease(lease);
  expect([events, await rival.tryAcquire("k")]).toEqual([[], undefined]);
});

test.for([undefined, null, { key: "k", token: 1 }])("%o is no lease", (value) => {
  expect(errorOf(() => loseLease(value as never))).toMatchObject({ code: "INVALID_OPTION" });
});
