/** The rules that protect ordinary application code, each against every kind of lock that it applies to. */
import { once } from "node:events";
import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { describe, expect, test } from "vitest";
import { TimeoutError, type AcquireOptions, type Lease, type Locker } from "../../../../src/index.js";
import { startedClient, startedStage } from "../locker/stage.js";

type Held = Pick<Lease, "signal" | "remainingMs">;
type Job = (lease: Held) => unknown;
type Limit = { readonly timeoutMs?: number; readonly callbackTimeoutMs?: number };
/** Runs the job once, and settles when its lock has been released. */
type Call = () => Promise<unknown>;
type Kind = (locker: Locker, limit: Limit, job: Job) => Call;

const MINUTE_MS = 60_000;
const REENTRANT = { reentrant: true };

const LOCKS: Record<string, Kind> = {
  withLock: (locker, limit, job) => () => locker.withLock("k", limit, job),
  "withLock of several keys": (locker, limit, job) => () => locker.withLock(["k", "l"], limit, job),
  "withLock of a long lock": (locker, limit, job) => () =>
    locker.withLock("k", { ...limit, ttlMs: 2 * MINUTE_MS }, job),
  tryWithLock: (locker, limit, job) => () => locker.tryWithLock("k", limit, job),
  "a reentrant withLock": (locker, limit, job) => () =>
    locker.withLock("k", REENTRANT, () => locker.withLock("k", { ...limit, ...REENTRANT }, job)),
  withPermit: (locker, limit, job) => () => locker.semaphore("k", { permits: 1 }).withPermit(limit, job),
  withRead: (locker, limit, job) => () => locker.readWriteLock("k").withRead(limit, job),
  withWrite: (locker, limit, job) => () => locker.readWriteLock("k").withWrite(limit, job),
};

const LEADER: Record<string, Kind> = {
  // A leader's error becomes a warning. This stops at the first one, and rejects like the other kinds.
  runAsLeader: (locker, _, job) => async () => {
    const failed = new AbortController();
    locker.on("warning", ({ code, error }) => {
      if (code === "CALLBACK_FAILED") failed.abort(error);
    });
    await locker.runAsLeader("k", { signal: failed.signal }, job);
    failed.signal.throwIfAborted();
  },
};

const MANUAL: Record<
  string,
  (locker: Locker, options?: AcquireOptions) => Promise<(Held & Pick<Lease, "release">) | undefined>
> = {
  acquire: (locker, options) => locker.acquire("k", options),
  tryAcquire: (locker, options) => locker.tryAcquire("k", options),
  "acquire of several keys": (locker, options) => locker.acquire(["k", "l"], options),
  "tryAcquire of several keys": (locker, options) => locker.tryAcquire(["k", "l"], options),
  "acquire of a permit": (locker, options) => locker.semaphore("k", { permits: 1 }).acquire(options),
  "tryAcquire of a permit": (locker, options) => locker.semaphore("k", { permits: 1 }).tryAcquire(options),
};

async function setUp() {
  const client = await startedStage({ ttlMs: 10_000 });
  const { stage, events } = client;
  return {
    ...client,
    ...stage,
    warnings: () => events("warning").map(({ code }) => code),
    lockedKeys: async () =>
      (await stage.session(0).list({ prefix: "", cursor: undefined, pageSize: 100 })).keys,
  };
}

describe.each(Object.entries(MANUAL))("a lease from %s", (_, acquire) => {
  test.each([
    [undefined, ["LONG_HOLD"]],
    [{ ttlMs: 10_000 }, ["LONG_HOLD"]],
    [{ ttlMs: 2 * MINUTE_MS }, ["LONG_HOLD"]],
    [{ keepAlive: true }, []],
    [{ keepAlive: true, ttlMs: 20_000 }, []],
  ])("with %j lasts until its release, and after ten minutes has warned %j", async (options, expected) => {
    const { locker, wait, time, warnings } = await setUp();
    const lease = await wait(acquire(locker, options));
    await time.advance(9.9 * MINUTE_MS);
    expect(warnings()).toEqual([]);
    await time.advance(MINUTE_MS);
    expect(await wait(Promise.resolve(lease?.release()))).toBe("released");
    expect(warnings()).toEqual(expected);
  });

  test.each([{ ttlMs: 10_000, keepAlive: false }, { keepAlive: false }])(
    "with %j expires quietly, and warns once if it is then released",
    async (options) => {
      const { locker, wait, time, warnings, lockedKeys } = await setUp();
      const lease = await wait(acquire(locker, options));
      await time.advance(10_100);
      expect([await lockedKeys(), warnings()]).toEqual([[], []]);
      await wait(Promise.all([lease?.release(), lease?.release()]));
      expect(warnings()).toEqual(["LOST_BEFORE_RELEASE"]);
    },
  );

  test("warns if only its release finds that the lock is gone", async () => {
    const { locker, wait, warnings, lockedKeys } = await setUp();
    const lease = await wait(acquire(locker));
    for (const key of await lockedKeys()) await wait(locker.admin.forceRelease(key));
    await wait(Promise.resolve(lease?.release()));
    expect(warnings()).toEqual(["LOST_BEFORE_RELEASE"]);
  });

  test.each([
    [1_000, []],
    [11_000, ["LOST_BEFORE_RELEASE"]],
  ])("that is released %i ms after its locker has closed warns %j", async (afterMs, expected) => {
    const { locker, wait, time, warnings } = await setUp();
    const lease = await wait(acquire(locker));
    await wait(locker.close());
    await time.advance(afterMs);
    await wait(Promise.resolve(lease?.release()));
    expect(warnings()).toEqual(expected);
  });

  test("doesn't delay close, which reports it", async () => {
    const { locker, wait, lasting } = await setUp();
    await wait(acquire(locker));
    const closing = locker.close();
    expect(await lasting(closing)).toBe(0);
    expect((await closing).unreleased[0]).toMatchObject({ state: "held" });
  });

  test("lets its holder take more locks during a drain", async () => {
    const { locker, wait } = await setUp();
    const lease = await wait(acquire(locker));
    const closing = locker.close({ drainMs: MINUTE_MS });
    expect(await wait(locker.withLock("inner", () => "ran"))).toBe("ran");
    void lease?.release();
    expect(await wait(closing)).toEqual({ unreleased: [] });
  });
});

describe.each(Object.entries({ ...LOCKS, ...LEADER }))("a function under %s", (_, kind) => {
  test("that throws has its signal aborted while the lock is still held", async () => {
    const { locker, error } = await setUp();
    const failure = new Error("one branch failed");
    const aborts: unknown[] = [];
    const call = kind(locker, {}, (lease) => {
      lease.signal.addEventListener("abort", () =>
        aborts.push([(lease.signal.reason as Error).name, lease.remainingMs > 0]),
      );
      throw failure;
    });
    expect(await error(call())).toBe(failure);
    expect(aborts).toEqual([["AbortError", true]]);
  });

  test("that throws leaves an aborted signal for work that only reads it later", async () => {
    const { locker, error } = await setUp();
    let held: Held | undefined;
    const call = kind(locker, {}, (lease) => {
      held = lease;
      throw new Error("failed");
    });
    await error(call());
    expect(held?.signal.aborted).toBe(true);
  });

  test("has its signal aborted when the lock is lost", async () => {
    const { locker, links, time } = await setUp();
    let signal: AbortSignal | undefined;
    const call = kind(locker, {}, (lease) => new Promise(() => ({ signal } = lease)));
    void call();
    await time.advance(1_000);
    for (const link of links) link.hang();
    await time.advance(MINUTE_MS);
    expect(signal?.reason).toMatchObject({ code: "LEASE_LOST" });
  });

  test.each<[string, (slow: Promise<unknown>) => unknown]>([
    ["an array", (slow) => [undefined, slow]],
    ["nested arrays", (slow) => [[1], [[slow]]]],
    ["a set", (slow) => new Set([slow])],
    ["a map", (slow) => new Map([["a", slow]])],
    ["an array inside a promise", (slow) => [Promise.resolve([slow])]],
    ["an array that contains itself", (slow) => ((all: unknown[]) => (all.push(all), all))([slow])],
    ["an array from another realm", (slow) => runInNewContext("[(async () => await slow)()]", { slow })],
    ["an array with a promise that rejects", (slow) => [Promise.reject(new Error("declined")), slow]],
  ])("keeps its lock until the promises in %s have settled", async (_what, wrap) => {
    const { locker, wait, time, lockedKeys } = await setUp();
    const running = kind(locker, {}, () => wrap(time.sleep(MINUTE_MS)))();
    running.catch(() => undefined);
    await time.advance(MINUTE_MS - 1_000);
    expect(await lockedKeys()).not.toEqual([]);
    await wait(running.catch(() => undefined));
    expect(await lockedKeys()).toEqual([]);
  });

  test.each<[string, (failAfter: (ms: number) => Promise<never>) => unknown]>([
    ["an array", (failAfter) => [failAfter(3_000), failAfter(1_000), failAfter(2_000)]],
    ["an array inside a promise", (failAfter) => [failAfter(2_000), Promise.resolve([failAfter(1_000)])]],
  ])("fails with the earliest failure of the promises in %s", async (_what, wrap) => {
    const { locker, error, time, lockedKeys } = await setUp();
    const failAfter = (ms: number) => time.sleep(ms).then(() => Promise.reject(new Error(`after ${ms}`)));
    expect((await error(kind(locker, {}, () => wrap(failAfter))())).message).toBe("after 1000");
    expect(await lockedKeys()).toEqual([]);
  });

  test("has its signal aborted as soon as a returned promise fails, and holds its lock until the others stop", async () => {
    const { locker, error, time } = await setUp();
    const failure = new Error("declined");
    let hasHeld = false;
    async function sibling(lease: Held): Promise<void> {
      await once(lease.signal, "abort");
      await time.sleep(MINUTE_MS);
      hasHeld = lease.remainingMs > 0;
      lease.signal.throwIfAborted();
    }
    const call = kind(locker, {}, (lease) => [sibling(lease), Promise.reject(failure)]);
    expect(await error(call())).toBe(failure);
    expect(hasHeld).toBe(true);
  });

  // oxlint-disable-next-line unicorn/no-thenable -- stands for an ORM's query
  const query = { then: (): never => expect.fail("its then was called") };
  test.each([
    ["an array with a query", () => [Promise.resolve(), query]],
    ["an array with a lazy promise", () => [Object.assign(Promise.resolve(), query)]],
    [
      "a generator",
      function* () {
        yield 1;
      },
    ],
    [
      "an async generator",
      async function* () {
        yield 1;
      },
    ],
    ["an array of Kysely's queries", () => [{ toOperationNode: () => undefined, execute: () => undefined }]],
    ["an Observable", () => ({ subscribe: () => undefined, pipe: () => undefined })],
  ])("that returns %s fails", async (_what, job) => {
    const { locker, error, lockedKeys } = await setUp();
    expect(await error(kind(locker, {}, job)())).toMatchObject({
      code: "INVALID_OPTION",
      option: "callback",
    });
    expect(await lockedKeys()).toEqual([]);
  });

  test.each([
    ["a connection", { execute: () => undefined }],
    ["an SQL expression", { toOperationNode: () => undefined }],
    [
      "an automatic mock",
      new Proxy({}, { get: (_, name) => (name === "then" ? undefined : () => undefined) }),
    ],
  ])("that returns %s succeeds", async (_what, data) => {
    const { locker, wait } = await setUp();
    await expect(wait(kind(locker, {}, () => [data])().then(() => "ok"))).resolves.toBe("ok");
  });

  test("is told to stop by close, keeps its lock until it has, and then releases it", async () => {
    const { locker, wait, error, lasting, atRest, time, lockedKeys } = await setUp();
    let held: Held | undefined;
    const running = kind(locker, {}, (lease) => ((held = lease), time.sleep(5 * MINUTE_MS)))();
    running.catch(() => undefined);
    await time.advance(1_000);

    expect(await lasting(locker.close())).toBeCloseTo(1_000, -1);
    expect(held?.signal.reason).toMatchObject({ code: "LEASE_LOST", reason: "closed" });
    expect((await wait(locker.close())).unreleased).not.toEqual([]);
    await time.advance(4 * MINUTE_MS);
    expect([held?.remainingMs !== 0, (await lockedKeys()).length > 0]).toEqual([true, true]);

    expect((await error(running)).code).toBe(kind === LEADER["runAsLeader"] ? "CLOSED" : "LEASE_LOST");
    expect([await lockedKeys(), await atRest()]).toEqual([[], true]);
  });

  test("that obeys its signal has ended and released its lock by the time close resolves", async () => {
    const { locker, wait, time, lockedKeys } = await setUp();
    let hasEnded = false;
    const call = kind(locker, {}, async ({ signal }) => {
      await once(signal, "abort");
      await time.sleep(200);
      hasEnded = true;
    });
    call().catch(() => undefined);
    await time.advance(1_000);

    const closedAtMs = time.trueMs();
    const { unreleased } = await wait(locker.close());
    expect(time.trueMs() - closedAtMs).toBeLessThan(250);
    expect([hasEnded, unreleased, await lockedKeys()]).toEqual([true, [], []]);
  });

  test("can take every kind of lock during a drain", async () => {
    const { locker, wait, time, lockedKeys } = await setUp();
    let results: unknown;
    const call = kind(locker, {}, async () => {
      await time.sleep(2_000);
      results = [
        await locker.withLock(["a", "b"], { ttlMs: 2 * MINUTE_MS }, () => 1),
        await locker.semaphore("s", { permits: 2 }).withPermit(() => 2),
        await locker.readWriteLock("rw").withRead(() => 3),
        await locker.readWriteLock("rw").withWrite(() => 4),
      ];
    });
    const running = call();
    await time.advance(1_000);
    await wait(Promise.all([running, locker.close({ drainMs: MINUTE_MS })]));
    expect([results, await lockedKeys()]).toEqual([[1, 2, 3, 4], []]);
  });
});

describe.each(Object.entries(LOCKS))("a finite job under %s", (_, kind) => {
  test("that succeeds is never aborted or reported, even after its timeout has passed", async () => {
    const { locker, wait, time, warnings } = await setUp();
    let signal: AbortSignal | undefined;
    const strict = new Proxy({}, { get: () => expect.fail("unknown property") });
    const call = kind(locker, { callbackTimeoutMs: 5_000 }, (lease) => {
      ({ signal } = lease);
      return [null, 1, strict];
    });
    await wait(call());
    await time.advance(MINUTE_MS);
    expect([signal?.aborted, warnings()]).toEqual([false, []]);
  });

  test("whose returned promise stops at its timeout rejects with TIMEOUT", async () => {
    const { locker, error } = await setUp();
    const cause = new Error("aborted");
    const job: Job = ({ signal }) => [once(signal, "abort").then(() => Promise.reject(cause))];
    const failure = await error(kind(locker, { callbackTimeoutMs: 5_000 }, job)());
    expect(failure).toMatchObject({ code: "TIMEOUT", returned: false, cause });
  });

  test("may pass a promise out of the lock inside an object", async () => {
    const { locker, wait, lockedKeys } = await setUp();
    await wait(kind(locker, {}, () => ({ done: new Promise(() => undefined) }))());
    expect(await lockedKeys()).toEqual([]);
  });

  test("that stops at its timeout rejects with TIMEOUT", async () => {
    const { locker, error, lockedKeys } = await setUp();
    const cause = new Error("aborted");
    const job: Job = ({ signal }) =>
      new Promise((_resolve, reject) => signal.addEventListener("abort", () => reject(cause)));
    const failure = await error(kind(locker, { callbackTimeoutMs: 5_000 }, job)());
    expect(failure).toMatchObject({ code: "TIMEOUT", key: "k", timeoutMs: 5_000, returned: false, cause });
    expect(await lockedKeys()).toEqual([]);
  });

  test("that ignores its timeout keeps the lock, causes a warning, and has its result in the error", async () => {
    const { locker, error, time, warnings } = await setUp();
    let held: Held | undefined;
    const call = kind(locker, { callbackTimeoutMs: 5_000 }, async (lease) => {
      held = lease;
      await time.sleep(30_000);
      return "late";
    });
    const running = call();
    await time.advance(29_000);
    expect(held?.signal.reason).toBeInstanceOf(TimeoutError);
    expect(held?.remainingMs).toBeGreaterThan(0);
    expect(warnings()).toEqual(["LONG_HOLD"]);
    expect(await error(running)).toMatchObject({ code: "TIMEOUT", returned: true, result: "late" });
  });

  test("that times out and also loses its lock is told of both", async () => {
    const { locker, links, error, time } = await setUp();
    const call = kind(locker, { callbackTimeoutMs: 5_000 }, () => {
      for (const link of links) link.kill();
      return time.sleep(2 * MINUTE_MS);
    });
    expect((await error(call())).message).toMatch(/timed out.*check for duplicate work/);
  });

  test("causes a warning if only its release finds that the lock is gone", async () => {
    const { locker, wait, warnings, lockedKeys } = await setUp();
    const call = kind(locker, {}, async () => {
      for (const key of await lockedKeys()) await locker.admin.forceRelease(key);
    });
    await wait(call());
    expect(warnings()).toEqual(["LOST_BEFORE_RELEASE"]);
  });

  test("needs a positive timeout", async () => {
    const { locker } = await setUp();
    const run = async (): Promise<unknown> => kind(locker, { callbackTimeoutMs: 0 }, () => undefined)();
    await expect(run()).rejects.toMatchObject({ code: "INVALID_OPTION", option: "callbackTimeoutMs" });
  });

  test("is told of both limits if it has a timeoutMs", async () => {
    const { locker, error } = await setUp();
    const { message } = await error(kind(locker, { timeoutMs: 5_000 }, () => undefined)());
    expect(message).toMatch(/unknown option "timeoutMs"; use waitMs .* or callbackTimeoutMs/);
  });

  test("is never skipped in silence during an outage", async () => {
    const { locker, links, wait, warnings } = await setUp();
    const call = kind(locker, {}, () => expect.fail("it ran"));
    for (const link of links) link.kill();
    for (let i = 0; i < 2; i++) {
      const before = warnings().length;
      const told = await wait(
        call().then(
          () => warnings().slice(before).join(),
          ({ code }: { code: string }) => code,
        ),
      );
      expect(told).toContain("NO_QUORUM");
    }
  });
});

describe("a leader that returns its work", () => {
  test("stops cleanly if that work rejects with its signal's reason", async () => {
    const { locker, wait, time, warnings } = await setUp();
    const stop = new AbortController();
    const leading = locker.runAsLeader("k", { signal: stop.signal }, ({ signal }) => [
      once(signal, "abort").then(() => signal.throwIfAborted()),
    ]);
    await time.advance(1_000);
    stop.abort();
    await wait(leading);
    expect(warnings()).toEqual([]);
  });

  test("has failed if that work rejects with an abort error that nobody has asked for", async () => {
    const { locker, error } = await setUp();
    const failure = new DOMException("the request was aborted", "AbortError");
    const call = LEADER["runAsLeader"]?.(locker, {}, () => [Promise.reject(failure)]);
    expect(await error(Promise.resolve(call?.()))).toBe(failure);
  });
});

describe("a drain", () => {
  test.each(Object.entries(LOCKS))(
    "ends, and breaks no job, although overlapping calls of %s keep coming",
    async (_, kind) => {
      const { locker, time, lasting } = await setUp();
      const jobs = { started: 0, finished: 0 };
      const call = kind(locker, {}, async () => {
        jobs.started++;
        await time.sleep(700);
        await locker.withLock("ledger", () => jobs.finished++);
      });
      // An earlier lease that ends in the middle of a job.
      void locker.withLock("earlier", () => time.sleep(3_100));
      for (let atMs = 0; atMs < 20_000; atMs += 500)
        time
          .sleep(atMs)
          .then(call)
          .catch(() => undefined);

      await time.advance(1_200);
      expect(await lasting(locker.close({ drainMs: MINUTE_MS }))).toBeLessThan(5_000);
      expect(jobs.finished).toBeGreaterThan(3);
      expect(jobs.finished).toBe(jobs.started);
    },
  );

  test("lets new readers share one slot, so that other hosts can still read", async () => {
    const { locker, time } = await setUp();
    for (let second = 0; second < 20; second++) {
      void locker.readWriteLock("k").withRead(() => time.sleep(30_000));
      await time.advance(1_100);
      void locker.close({ drainMs: MINUTE_MS });
    }
    expect(locker.status().leases).toBe(2);
  });

  test.each(Object.entries(LEADER))("refuses %s at once", async (_, kind) => {
    const { locker, wait, error } = await setUp();
    const call = kind(locker, {}, () => undefined);
    await wait(locker.acquire("earlier"));
    void locker.close({ drainMs: MINUTE_MS });
    expect((await error(call())).code).toBe("CLOSED");
  });
});

describe("a failure under a shared lease", () => {
  test.each(["reader", "reentrant call"])("aborts the signal of that %s, and of no other", async (sharer) => {
    const { locker, wait } = await setUp();
    const run = (job: Job): Promise<unknown> =>
      sharer === "reader" ? locker.readWriteLock("k").withRead(job) : locker.withLock("k", REENTRANT, job);
    const signals: AbortSignal[] = [];
    const aborted = (): boolean[] => signals.map((signal) => signal.aborted);

    const running = run(async (outer) => {
      const failing = run((inner) => {
        signals.push(outer.signal, inner.signal);
        throw new Error("failed");
      });
      await failing.catch(() => undefined);
      return aborted();
    });
    expect(await wait(running)).toEqual([false, true]);
    expect(aborted()).toEqual([false, true]);
  });
});

test.each([
  ["returns", ["UNAWAITED_WORK"]],
  ["resigns", []],
  ["is asked to stop", []],
])("a leader that %s has its signal aborted before the release, and warns %j", async (how, expected) => {
  const { locker, wait, warnings } = await setUp();
  const shutdown = new AbortController();
  let remainingAtAbortMs = 0;
  const leading = locker.runAsLeader("k", { signal: shutdown.signal }, async (lease) => {
    lease.signal.addEventListener("abort", () => (remainingAtAbortMs = lease.remainingMs));
    if (how === "resigns") await lease.release();
    if (how === "is asked to stop") shutdown.abort();
  });
  await wait(leading);
  expect(remainingAtAbortMs).toBeGreaterThan(0);
  expect(warnings()).toEqual(expected);
});

test.each([["k"], ["j", "k"]])("tryWithLock of %j is truthy exactly if the job ran", async (...keys) => {
  const { stage, locker, wait, error } = await setUp();
  expect(await wait(locker.tryWithLock(keys, () => undefined))).toStrictEqual({ result: undefined });
  await wait((await startedClient(stage)).locker.acquire("k"));
  expect(await wait(locker.tryWithLock(keys, () => expect.fail("it ran")))).toBeUndefined();
  expect((await error(locker.tryWithLock("free", () => locker.acquire(keys)))).code).toBe("LOCK_HELD");
});

test("a logger that copies a lease's fields only gets its keys and tokens", async () => {
  const { locker, wait } = await setUp();
  expect(await wait(locker.withLock("k", Object.keys))).toEqual(["key", "token"]);
  expect(await wait(locker.withLock(["j", "k"], Object.keys))).toEqual(["keys", "tokens"]);
  expect(await wait(locker.semaphore("k", { permits: 1 }).withPermit(Object.keys))).toEqual([
    "key",
    "token",
    "permit",
  ]);
});

test("a job's lease can be printed, serialized and destructured", async () => {
  const { locker, wait } = await setUp();
  const shown = await wait(locker.withLock("k", (lease) => [inspect(lease), JSON.stringify(lease)]));
  expect(shown).toEqual([expect.stringMatching(/^Lease \{/), expect.stringContaining('"state":"held"')]);
  expect(await wait(locker.withLock("k", ({ release }) => release()))).toBe("released");
});
