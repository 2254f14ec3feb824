/** What a call leaves behind while its locker lives on: every call, with every way to end. */
import { describe, expect, test } from "vitest";
import type { Lease, Locker } from "../../../../src/index.js";
import { createStage, startedClient } from "../locker/stage.js";
import { watchedLocker } from "./watched-locker.js";

type Job = (lease: Pick<Lease, "signal">) => unknown;

interface Options {
  readonly signal: AbortSignal;
  readonly waitMs: number;
  readonly callbackTimeoutMs: number;
}

interface Call {
  readonly run: (locker: Locker, key: string, options: Options, job: Job) => Promise<unknown>;
  /** Keeps the call from getting its lock while `job` runs. Default: a lock on the key. */
  readonly block?: (locker: Locker, key: string, job: () => unknown) => Promise<unknown>;
  /** The options that the call doesn't have. */
  readonly lacks?: readonly (keyof Options)[];
  /** Like a call with `waitMs: 0`, it may return before its release has reached the slowest server. */
  readonly isRefusedAtOnce?: true;
}

const LONG_MS = 600_000;
/**
 * Long enough for a few round trips, and shorter than the deadlines whose timers must have been cancelled.
 */
const CLEANUP_MS = 100;
/** Shorter than a round trip. */
const LIFE_CHECK_MS = 9;
const PERMITS = { permits: 2 };

async function using(
  acquiring: Promise<Pick<Lease, "signal" | "release"> | undefined>,
  job: Job,
): Promise<void> {
  const lease = await acquiring;
  if (lease === undefined) throw new Error("held");
  try {
    await job(lease);
  } finally {
    await lease.release();
  }
}

async function unlessSkipped(trying: Promise<object | undefined>): Promise<void> {
  if ((await trying) === undefined) throw new Error("held");
}

const ofTry = ({ signal, callbackTimeoutMs }: Options) => ({ signal, callbackTimeoutMs });
const manual = ({ signal, waitMs }: Options) => ({ signal, waitMs, keepAlive: true });
const blockPermits: Call["block"] = (locker, key, job) =>
  Promise.all([1, 2].map(() => locker.semaphore(key, PERMITS).withPermit(job)));

const CALLS: Readonly<Record<string, Call>> = {
  acquire: {
    run: (locker, key, options, job) => using(locker.acquire(key, manual(options)), job),
    lacks: ["callbackTimeoutMs"],
  },
  tryAcquire: {
    run: (locker, key, { signal }, job) => using(locker.tryAcquire(key, { signal }), job),
    lacks: ["callbackTimeoutMs", "waitMs"],
  },
  "acquire and extend": {
    async run(locker, key, options, job) {
      const lease = await locker.acquire(key, manual(options));
      await using(
        lease.extend().then(() => lease),
        job,
      );
    },
    lacks: ["callbackTimeoutMs"],
  },
  "acquire with a long TTL": {
    run: (locker, key, options, job) =>
      using(locker.acquire(key, { ...manual(options), ttlMs: 90_000 }), job),
    lacks: ["callbackTimeoutMs"],
  },
  "acquire of several keys": {
    run: (locker, key, options, job) =>
      using(locker.acquire([`a ${key}`, key, `z ${key}`], manual(options)), job),
    lacks: ["callbackTimeoutMs"],
  },
  withLock: { run: (locker, key, options, job) => locker.withLock(key, options, job) },
  "withLock of several keys": {
    run: (locker, key, options, job) => locker.withLock([`a ${key}`, key, `z ${key}`], options, job),
  },
  "a reentrant withLock": {
    run: (locker, key, options, job) =>
      locker.withLock(key, { ...options, reentrant: true }, () =>
        locker.withLock([key, `z ${key}`], { ...options, reentrant: true }, job),
      ),
  },
  "a semaphore's acquire": {
    run: (locker, key, options, job) => using(locker.semaphore(key, PERMITS).acquire(manual(options)), job),
    block: blockPermits,
    lacks: ["callbackTimeoutMs"],
  },
  withPermit: {
    run: (locker, key, options, job) => locker.semaphore(key, PERMITS).withPermit(options, job),
    block: blockPermits,
  },
  "withPermit behind the gate": {
    run: (locker, key, options, job) => locker.semaphore(key, { permits: 6 }).withPermit(options, job),
    block: (locker, key, job) =>
      Promise.all(Array.from({ length: 6 }, () => locker.semaphore(key, { permits: 6 }).withPermit(job))),
  },
  withRead: {
    run: (locker, key, options, job) => locker.readWriteLock(key).withRead(options, job),
    block: (locker, key, job) => locker.readWriteLock(key).withWrite(job),
  },
  withWrite: {
    run: (locker, key, options, job) => locker.readWriteLock(key).withWrite(options, job),
    block: (locker, key, job) => locker.readWriteLock(key).withRead(job),
  },
  tryWithPermit: {
    run: (locker, key, options, job) =>
      unlessSkipped(locker.semaphore(key, PERMITS).tryWithPermit(ofTry(options), job)),
    block: blockPermits,
    lacks: ["waitMs"],
  },
  tryWithRead: {
    run: (locker, key, options, job) =>
      unlessSkipped(locker.readWriteLock(key).tryWithRead(ofTry(options), job)),
    block: (locker, key, job) => locker.readWriteLock(key).withWrite(job),
    lacks: ["waitMs"],
  },
  tryWithWrite: {
    run: (locker, key, options, job) =>
      unlessSkipped(locker.readWriteLock(key).tryWithWrite(ofTry(options), job)),
    block: (locker, key, job) => locker.readWriteLock(key).withRead(job),
    lacks: ["waitMs"],
    isRefusedAtOnce: true,
  },
  runAsLeader: {
    run: (locker, key, { signal }, job) => locker.runAsLeader(key, { signal }, job),
    lacks: ["callbackTimeoutMs", "waitMs"],
  },
};

async function setUp() {
  const stage = createStage();
  const other = (await startedClient(stage, { ttlMs: 30_000 })).locker;
  const watched = watchedLocker(stage);
  await stage.wait(watched.locker.withLock("first", () => undefined));
  return { ...stage, ...watched, other };
}

/** Like `world.wait`, but fails if the process could exit while `call` is pending. */
async function waitAlive(world: World, call: Promise<unknown>): Promise<void> {
  let isPending = true;
  const watch = async (): Promise<void> => {
    for (await world.time.sleep(1); isPending; await world.time.sleep(LIFE_CHECK_MS))
      if (!world.isKeptAlive()) expect.fail("nothing keeps the process alive while the call is pending");
  };
  await world.wait(Promise.all([call.finally(() => (isPending = false)), watch()]));
}

type World = Awaited<ReturnType<typeof setUp>>;

interface Ending {
  /** Another locker holds the lock for this long. */
  readonly heldForMs?: number;
  readonly abortAfterMs?: number;
  readonly options?: Partial<Options>;
  readonly job?: (lease: Pick<Lease, "signal">, world: World) => unknown;
  readonly hasOutage?: boolean;
  readonly needs?: keyof Options;
  /**
   * If so, the call has finished its writes when it settles. A call that fails to get its lock may clean up
   * in the background.
   */
  readonly startsJob: boolean;
}

const untilAborted = ({ signal }: Pick<Lease, "signal">): Promise<unknown> =>
  new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));

const ENDINGS: Readonly<Record<string, Ending>> = {
  succeeds: { startsJob: true },
  // A reader leaves the queues of the other slots while its job runs.
  "succeeds after a wait": {
    heldForMs: 700,
    job: (_, { time }) => time.sleep(CLEANUP_MS),
    needs: "waitMs",
    startsJob: true,
  },
  "succeeds after renewals": { job: (_, { time }) => time.sleep(2_500), startsJob: true },
  "has a job that throws": { job: () => Promise.reject(new Error("failed")), startsJob: true },
  "has a job that times out": {
    options: { callbackTimeoutMs: 200 },
    job: untilAborted,
    needs: "callbackTimeoutMs",
    startsJob: true,
  },
  "loses its lock": {
    async job(lease, { links }) {
      for (const link of links) link.kill();
      await untilAborted(lease);
      for (const link of links) link.revive();
    },
    hasOutage: true,
    startsJob: true,
  },
  "finds the lock held": { heldForMs: 2_000, options: { waitMs: 0 }, needs: "waitMs", startsJob: false },
  "waits in vain": { heldForMs: 2_000, options: { waitMs: 700 }, needs: "waitMs", startsJob: false },
  "is aborted while it waits": { heldForMs: 2_000, abortAfterMs: 700, needs: "signal", startsJob: false },
  "is aborted during its first request": { abortAfterMs: 2, needs: "signal", startsJob: false },
  "finds no quorum": { hasOutage: true, options: { waitMs: 700 }, needs: "waitMs", startsJob: false },
};

describe.each(Object.entries(CALLS))("%s", (_, call) => {
  const endings = Object.entries(ENDINGS).filter(
    ([, { needs }]) => needs === undefined || !call.lacks?.includes(needs),
  );

  test.each(endings)("leaves nothing behind if it %s", async (_name, ending) => {
    const world = await setUp();
    await expectNoGrowth(world, (key) => play(world, key, call, ending));
  });
});

const OTHER_CALLS: Readonly<Record<string, (world: World, key: string) => Promise<unknown>>> = {
  "detach and releaseDetached": async ({ locker }, key) =>
    locker.releaseDetached(await (await locker.acquire(key, { ttlMs: 3_000, keepAlive: false })).detach()),
  isLocked: ({ locker }, key) => locker.isLocked(key),
  getHolder: ({ locker, other }, key) => other.withLock(key, () => locker.getHolder(key)),
  inspect: ({ locker }, key) => locker.admin.inspect(key),
  async list({ locker }) {
    for await (const _ of locker.admin.list());
  },
  checkReadiness: ({ locker }) => locker.checkReadiness(),
  checkHealth: ({ locker }) => locker.admin.checkHealth(),
  raiseToken: ({ locker }, key) => locker.admin.raiseToken(key, 1_900_000_000_000_000),
  async forceRelease({ locker, other }, key) {
    await other.acquire(key);
    await locker.admin.forceRelease(key);
  },
};

test.each(Object.entries(OTHER_CALLS))("%s leaves nothing behind", async (_, call) => {
  const world = await setUp();
  await expectNoGrowth(world, async (key) => {
    await waitAlive(
      world,
      call(world, key).finally(() => (world.writes.length = 0)),
    );
    await expectIdle(world);
    expect(world.writes, "writes after the call").toEqual([]);
  });
});

describe("if its thread sleeps as soon as a call has settled", () => {
  async function setUpSleeper() {
    const world = await setUp();
    for (const link of world.links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const lockedAfter = async (call: Promise<unknown>): Promise<readonly string[]> => {
      await world.wait(Promise.allSettled([call.finally(() => world.links.forEach((link) => link.kill()))]));
      return world.wait(lockedKeys(world.other));
    };
    return { ...world, lockedAfter };
  }

  test.each([3, 8])("a waiter keeps only one of %i permits that came free together", async (permits) => {
    const { time, locker, other, lockedAfter } = await setUpSleeper();
    const pool = other.semaphore("k", { permits });
    for (let i = 0; i < permits; i++) void pool.withPermit(() => time.sleep(1_000));
    await time.advance(200);
    expect(await lockedAfter(locker.semaphore("k", { permits }).acquire())).toHaveLength(1);
  });

  test("a waiter that is aborted while it releases its other permits gets none", async () => {
    for (let abortAtMs = 800; abortAtMs < 860; abortAtMs += 5) {
      const { time, wait, locker, other } = await setUpSleeper();
      for (let i = 0; i < 8; i++)
        void other.semaphore("k", { permits: 8 }).withPermit(() => time.sleep(1_000));
      await time.advance(200);
      const controller = new AbortController();
      void time.sleep(abortAtMs).then(() => controller.abort());
      const { signal } = controller;
      const call = locker.semaphore("k", { permits: 8 }).acquire({ signal });
      expect(await wait(call.then(() => signal.aborted).catch(() => false))).toBe(false);
    }
  });

  test.each([1, 6, 11, 16])(
    "an acquire that was aborted after %i ms has left no lock",
    async (abortAfterMs) => {
      const { time, locker, lockedAfter } = await setUpSleeper();
      const controller = new AbortController();
      void time.sleep(abortAfterMs).then(() => controller.abort());
      const call = locker.withLock("k", { signal: controller.signal }, () => undefined);
      expect(await lockedAfter(call)).toEqual([]);
    },
  );
});

const SHARED_LEASES: Readonly<
  Record<string, (locker: Locker, options: Partial<Options>, job: Job) => Promise<unknown>>
> = {
  "a reader": (locker, options, job) => locker.readWriteLock("shared").withRead(options, job),
  "a reentrant call": (locker, options, job) =>
    locker.withLock("shared", { ...options, reentrant: true }, job),
};

test.each(Object.entries(SHARED_LEASES))(
  "%s leaves nothing on a lease that it has shared",
  async (_, share) => {
    const world = await setUp();
    const options = { signal: new AbortController().signal, callbackTimeoutMs: LONG_MS };
    const states: unknown[] = [];
    const outer = share(world.locker, {}, async () => {
      let lasting: readonly object[] | undefined;
      for (let i = 0; i < 3; i++) {
        await share(world.locker, options, ({ signal }) => signal.aborted);
        // A collection that is new after the first inner call belongs to a later one, and is garbage.
        const collections = world.collections();
        lasting ??= [...collections.keys()];
        const sizes = lasting.map((each) => collections.get(each));
        states.push({ listeners: world.listeners(), timers: world.timers(), sizes });
      }
    });
    await world.wait(outer);
    expect(states[2]).toEqual(states[1]);
  },
);

async function play(world: World, key: string, call: Call, ending: Ending): Promise<void> {
  const { time, locker, other, links, writes } = world;
  const { heldForMs, abortAfterMs } = ending;
  const block = call.block ?? ((blocker, name, job) => blocker.withLock(name, job));
  const blocking = heldForMs === undefined ? undefined : block(other, key, () => time.sleep(heldForMs));
  await time.advance(100);
  const lockedBefore = await world.wait(lockedKeys(other));

  const controller = new AbortController();
  if (abortAfterMs !== undefined) void time.sleep(abortAfterMs).then(() => controller.abort());
  if (ending.hasOutage === true && !ending.startsJob) for (const link of links) link.kill();

  let starts = 0;
  const options = {
    signal: controller.signal,
    waitMs: LONG_MS,
    callbackTimeoutMs: LONG_MS,
    ...ending.options,
  };
  const job: Job = async (lease) => {
    // The third grant comes just after the quorum's. If the release came first, it would be repeated.
    await time.sleep(1);
    // A leader starts again after a loss or an error.
    return ++starts === 1 ? ending.job?.(lease, world) : undefined;
  };
  await waitAlive(
    world,
    Promise.allSettled([call.run(locker, key, options, job).finally(() => (writes.length = 0))]),
  );
  expect(starts > 0, "whether the job has started").toBe(ending.startsJob);
  // The caller's thread may go to sleep now. The other locker reads the servers before a request that is
  // still on its way.
  const hasWaited = ending.options?.waitMs !== 0 && call.isRefusedAtOnce !== true;
  if (heldForMs !== undefined && hasWaited && !ending.startsJob)
    expect(await world.wait(lockedKeys(other)), "locks when the call has ended").toEqual(lockedBefore);

  for (const link of links) link.revive();
  await expectIdle(world, ending);
  if (ending.startsJob && ending.hasOutage !== true) expect(writes, "writes after the call").toEqual([]);

  await world.wait(Promise.resolve(blocking));
  expect(locker.status()).toMatchObject({ leases: 0, waiters: 0 });
  if (ending.hasOutage !== true)
    expect(await world.wait(lockedKeys(other)), "locks on the servers").toEqual([]);
}

async function lockedKeys(locker: Locker): Promise<readonly string[]> {
  const keys: string[] = [];
  for await (const { key } of locker.admin.list()) keys.push(key);
  return keys;
}

/** All leases share one timer, which stops the next time that it finds none. */
const RENEWAL_TIMER = "core/locker/lease/renewer";
/** After an outage, this delivers the releases that the servers have missed. */
const RETRY_TIMER = "core/locker/endpoint/retry-queue";
/** A write lock listens to a signal that only it has, so both are collected together. */
const OWN_LISTENER = "core/recipes/read-write/read-write";
/** The keys that have been warned about, and the records of this session's locks, each up to a limit. */
const BOUNDED = new Set(["core/locker/report/reporter", "core/session/held-locks"]);

async function expectIdle(
  { time, isKeptAlive, listeners, timers }: World,
  { hasOutage = false } = {},
): Promise<void> {
  await time.advance(CLEANUP_MS);
  expect(
    listeners().filter((where) => where !== OWN_LISTENER),
    "listeners",
  ).toEqual([]);

  const isExpected = (where: string, i: number, all: readonly string[]): boolean =>
    (where === RENEWAL_TIMER && all.indexOf(where) === i) || (hasOutage && where === RETRY_TIMER);
  expect(
    timers().filter((...each) => !isExpected(...each)),
    "timers",
  ).toEqual([]);
  if (!hasOutage) expect(isKeptAlive(), "whether the process is kept alive").toBe(false);
}

/** Makes the call with a new key each time. The first one may set up what the locker keeps permanently. */
async function expectNoGrowth(
  { collections, isKeptAlive, time, timers }: World,
  call: (key: string) => Promise<void>,
): Promise<void> {
  const sizesAfter = async (key: string) => {
    await call(key);
    await time.advance(LONG_MS / 4);
    expect(timers(), "timers long after the call").toEqual([]);
    expect(isKeptAlive(), "whether the process is kept alive long after the call").toBe(false);
    return collections();
  };
  const before = await sizesAfter("key-1");
  const after = await sizesAfter("key-2");
  const grown = [...after].filter(
    ([each, { size, where }]) => !BOUNDED.has(where) && size > (before.get(each)?.size ?? Infinity),
  );
  expect(
    grown.map(([, { where }]) => where),
    "collections that have grown",
  ).toEqual([]);
}
