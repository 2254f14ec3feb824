import { inspect } from "node:util";
import { describe, expect, test, vi } from "vitest";
import { memory } from "../../../../../src/backends/memory.js";
import { partsOf } from "../../../../../src/core/runtime/lease-parts.js";
import { endOf } from "../../../../../src/guard/shared/lease.js";
import { createLocker, type Lease, type Locker } from "../../../../../src/index.js";
import { loseLease } from "../../../../../src/testing/index.js";
import { startedClient, startedStage } from "../stage.js";

type Use = (lease: Lease) => Promise<void>;

const VALIDITY = ["assertHeld", "remainingMs", "signal"];
const METHODS = [...VALIDITY, "detach", "extend", "release", "toJSON"];

async function using(acquired: Promise<unknown>, use: Use): Promise<void> {
  await using lease = (await acquired) as Lease;
  await use(lease);
}

/** Each kind of lease: how to get one, its data, and its other members. */
const KINDS: Record<string, [(locker: Locker, use: Use) => Promise<unknown>, string[], string[]]> = {
  acquire: [(locker, use) => using(locker.acquire("a"), use), ["key", "token"], METHODS],
  tryAcquire: [(locker, use) => using(locker.tryAcquire("a"), use), ["key", "token"], METHODS],
  withLock: [(locker, use) => locker.withLock("a", use), ["key", "token"], METHODS],
  reentrant: [(locker, use) => locker.withLock("a", { reentrant: true }, use), ["key", "token"], METHODS],
  minHold: [(locker, use) => locker.tryWithLock("a", { minHoldMs: 1_000 }, use), ["key", "token"], METHODS],
  "acquire of two keys": [
    (locker, use) => using(locker.acquire(["a", "b"]), use),
    ["keys", "tokens"],
    METHODS,
  ],
  "withLock of two keys": [
    (locker, use) => locker.withLock(["a", "b"], use as never),
    ["keys", "tokens"],
    METHODS,
  ],
  withPermit: [
    (locker, use) => locker.semaphore("a", { permits: 2 }).withPermit(use),
    ["key", "token", "permit"],
    METHODS,
  ],
  "a semaphore's tryAcquire": [
    (locker, use) => using(locker.semaphore("a", { permits: 2 }).tryAcquire(), use),
    ["key", "token", "permit"],
    METHODS,
  ],
  withRead: [(locker, use) => locker.readWriteLock("a").withRead(use as never), ["key"], VALIDITY],
  withWrite: [(locker, use) => locker.readWriteLock("a").withWrite(use as never), ["key", "token"], VALIDITY],
  runAsLeader: [
    (locker, use) => {
      const stop = new AbortController();
      return locker.runAsLeader("a", { signal: stop.signal }, (lease) =>
        use(lease).finally(() => stop.abort()),
      );
    },
    ["key", "token"],
    METHODS,
  ],
};

function namesIn(object: object): string[] {
  if (object === Object.prototype) return [];
  const own = Object.getOwnPropertyNames(object).filter((name) => name !== "constructor");
  return [...own, ...namesIn(Object.getPrototypeOf(object) as object)];
}

describe.for(Object.entries(KINDS))("the lease of %s", ([, [hold, data, others]]) => {
  /** A leader may swallow an error, so the outcome of `use` is taken from `use` itself. */
  async function withLease(use: Use): Promise<void> {
    await using locker = createLocker({ backends: [memory()] });
    locker.on("warning", () => undefined);
    let outcome: Promise<void> = Promise.resolve();
    let calls = 0;
    const once: Use = (lease) => (calls++ === 0 ? (outcome = use(lease)) : outcome).catch(() => undefined);
    await hold(locker, once).catch(() => undefined);
    expect(calls).toBeGreaterThan(0);
    await outcome;
  }

  test("has only its documented members, and none can be changed", () =>
    withLease(async (lease) => {
      expect(namesIn(lease).toSorted()).toEqual([...data, ...others].toSorted());
      for (const name of [...data, ...others]) expect(Reflect.set(lease, name, 0)).toBe(false);
      for (const name of data) expect(Reflect.defineProperty(lease, name, { value: 0 })).toBe(false);
      for (const part of partsOf(lease) ?? []) {
        expect(Object.keys(part)).toEqual(["reporter", "revoke"]);
        expect(Object.keys(part.reporter)).toEqual(["onWriteRejected"]);
      }
    }));

  test("can be spread, destructured and logged", () =>
    withLease(async (lease) => {
      const copy = { ...lease };
      expect(Object.keys(copy)).toEqual(expect.arrayContaining(data));
      expect(Object.getOwnPropertySymbols(copy)).toEqual([]);
      const { assertHeld, signal } = lease;
      expect(assertHeld()).toBeUndefined();
      expect(signal.aborted).toBe(false);
      expect(inspect(lease)).toContain("key: 'a");
      expect(JSON.stringify(lease)).toContain('"key":"a');
    }));

  test("stays live, so that a guard refuses it once it has ended", () =>
    withLease(async (lease) => {
      expect(endOf(lease)).toBeUndefined();
      await loseLease(lease);
      expect(lease).toMatchObject({ remainingMs: 0, signal: { aborted: true } });
      expect(endOf(lease)?.cause).toMatchObject({ code: "LEASE_LOST", reason: "revoked" });
    }));
});

test("the methods of a lease work without it", async () => {
  await using locker = createLocker({ backends: [memory()] });
  const { extend, release, toJSON } = await locker.acquire("a", { ttlMs: 1_000, keepAlive: false });
  expect(await extend({ ttlMs: 5_000 })).toBeGreaterThan(1_000);
  expect(await release()).toBe("released");
  expect(toJSON().state).toBe("released");
});

test("a proxy that reads from the lease itself can replace a method, and is still a lease", async () => {
  await using locker = createLocker({ backends: [memory()] });
  const lease = await locker.acquire("a");
  const extend = vi.fn(lease.extend);
  const wrapped = new Proxy(lease, {
    get: (target, name): unknown => (name === "extend" ? extend : Reflect.get(target, name)),
  });

  expect(await wrapped.extend()).toBeGreaterThan(0);
  expect(extend).toHaveBeenCalledOnce();
  expect(inspect(wrapped)).toContain("key: 'a");
  expect(endOf(wrapped)).toBeUndefined();

  await loseLease(wrapped);
  expect(endOf(wrapped)?.cause).toMatchObject({ code: "LEASE_LOST" });
});

test("the keys and tokens of a lease can't be changed, and still equal their copies", async () => {
  await using locker = createLocker({ backends: [memory()] });
  await using lease = await locker.acquire(["a", "b"]);
  const { keys, tokens } = lease as unknown as { keys: string[]; tokens: Map<string, number> };
  expect(() => keys.push("c")).toThrow(TypeError);
  expect(() => tokens.set("a", 1)).toThrow(TypeError);
  expect(() => tokens.delete("a")).toThrow(TypeError);
  expect(() => tokens.clear()).toThrow(TypeError);
  expect(tokens).toStrictEqual(new Map(tokens));
  expect([...tokens.keys()]).toEqual(["a", "b"]);
});

describe("an extension that a release overtakes", () => {
  const LOST = { code: "LEASE_LOST" };

  async function distant() {
    const world = await startedStage({ ttlMs: 10_000 });
    for (const link of world.links) link.setDelay({ toMs: [10, 10], backMs: [10, 10] });
    return world;
  }

  test.each<[string, (locker: Locker) => Promise<Pick<Lease, "extend" | "release">>]>([
    ["a key", (locker) => locker.acquire("k")],
    ["two keys", (locker) => locker.acquire(["k", "l"])],
    ["a permit", (locker) => locker.semaphore("k", { permits: 1 }).acquire()],
  ])("resolves to 0, but one that is called afterwards rejects: %s", async (_, acquire) => {
    const { stage, locker } = await distant();
    const lease = await stage.wait(acquire(locker));
    const calls = [
      lease.extend(),
      lease.extend(),
      lease.release(),
      lease.extend().catch((error: unknown) => error),
    ];
    expect(await stage.wait(Promise.all(calls))).toMatchObject([0, 0, "released", LOST]);
  });

  test("resolves to 0 if no quorum answers it", async () => {
    const { stage, locker, links } = await distant();
    const lease = await stage.wait(locker.acquire("k"));
    for (const link of links) link.kill();
    expect(await stage.wait(Promise.all([lease.extend(), lease.release()]))).toEqual([0, "unknown"]);
  });

  test.each([
    { by: "the callback", outcome: 0 },
    { by: "withLock", outcome: LOST },
    { by: "withLock, and then the callback", outcome: LOST },
  ])("in a callback, only resolves if the release is the callback's: $by", async ({ by, outcome }) => {
    const { stage, locker } = await distant();
    let extended: Promise<unknown> | undefined;
    const locked = locker.withLock("k", (lease) => {
      extended = lease.extend().catch((error: unknown) => error);
      if (by === "the callback") void lease.release();
      else if (by !== "withLock") void stage.time.sleep(1).then(lease.release);
    });
    await stage.wait(locked);
    expect([await extended]).toMatchObject([outcome]);
  });

  test.each(["expired", "revoked"])("rejects if the lock had %s", async (reason) => {
    const { stage, locker } = await distant();
    const lease = await stage.wait(locker.acquire("k", { keepAlive: false }));
    if (reason === "expired") await stage.time.advance(10_000);
    else await stage.wait((await startedClient(stage)).locker.admin.forceRelease("k"));
    const extending = lease.extend();
    void lease.release();
    expect(await stage.error(extending)).toMatchObject({ ...LOST, reason });
  });
});
