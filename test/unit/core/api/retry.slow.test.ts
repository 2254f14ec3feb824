/** The option `retry`, for every kind of lock. */
import { describe, expect, test } from "vitest";
import { observeLocker } from "../../../../src/core/locker/report/events.js";
import type { Locker, WithLockOptions } from "../../../../src/index.js";
import { createStage, startedClient, type ClientOptions } from "../locker/stage.js";

const retry = { count: 3, delayMs: 10_000 };

type Options = Pick<WithLockOptions, "retry" | "waitMs" | "signal">;
type Call = (locker: Locker, options: Options, work: () => unknown) => Promise<unknown>;

const WAITING: Readonly<Record<string, Call>> = {
  acquire: (locker, options, work) => locker.acquire("a", options).then(work),
  withLock: (locker, options, work) => locker.withLock("a", options, work),
  "several keys": (locker, options, work) => locker.withLock(["0", "a"], options, work),
  "a long lock": (locker, options, work) => locker.withLock("a", { ...options, ttlMs: 90_000 }, work),
  reentrant: (locker, options, work) => locker.withLock("a", { ...options, reentrant: true }, work),
  withPermit: (locker, options, work) => locker.semaphore("a", { permits: 1 }).withPermit(options, work),
  withRead: (locker, options, work) => locker.readWriteLock("a").withRead(options, work),
  withWrite: (locker, options, work) => locker.readWriteLock("a").withWrite(options, work),
};
const TRYING: Readonly<Record<string, Call>> = {
  tryAcquire: (locker, options, work) => locker.tryAcquire("a", options).then((lease) => lease && work()),
  tryWithLock: (locker, options, work) => locker.tryWithLock("a", options, work),
  tryWithPermit: (locker, options, work) =>
    locker.semaphore("a", { permits: 1 }).tryWithPermit(options, work),
  tryWithRead: (locker, options, work) => locker.readWriteLock("a").tryWithRead(options, work),
  tryWithWrite: (locker, options, work) => locker.readWriteLock("a").tryWithWrite(options, work),
};

/** Another client has every kind of lock named "a", for `heldMs`. */
async function blocked(heldMs: number, options: ClientOptions = {}) {
  const stage = createStage();
  const [{ locker: rival }, client] = [
    await startedClient(stage),
    await startedClient(stage, { waitMs: undefined, ...options }),
  ];
  await stage.wait(
    new Promise<void>((held) => {
      const hold = (): Promise<void> => (held(), stage.time.sleep(heldMs));
      void rival.readWriteLock("a").withWrite(() => rival.semaphore("a", { permits: 1 }).withPermit(hold));
    }),
  );

  const ends: string[] = [];
  observeLocker(client.locker, {
    acquired: () => ends.push("acquired"),
    failed: () => ends.push("failed"),
    ended: () => undefined,
  });
  const runs: string[] = [];
  /** In tens of seconds, which is the number of retries. */
  const lasting = async (call: Promise<unknown>): Promise<number> =>
    Math.floor((await stage.lasting(call.catch(() => undefined))) / 10_000);
  return { stage, client, locker: client.locker, ends, runs, lasting, work: () => runs.push("ran") };
}

describe.each(Object.entries({ ...WAITING, ...TRYING }))("%s", (name, call) => {
  // A try for several keys asks twice for one that is held, in case a rival's try is about to give it back.
  const perTry = name === "several keys" ? 2 : 1;

  test("makes one try more than the count, and reports one failure", async () => {
    const { client, locker, ends, runs, lasting, work } = await blocked(100_000);
    const outcome = call(locker, { retry }, work).catch((error: unknown) => error);

    expect(await lasting(outcome)).toBe(3);
    if (name in TRYING) expect(await outcome).toBeUndefined();
    else expect(await outcome).toMatchObject({ code: "LOCK_HELD", heldHere: false });
    expect([ends, runs]).toEqual([["failed"], []]);
    expect(client.events("acquireFailed")).toMatchObject([{ attempts: 4 * perTry }]);
    expect(client.events("acquireFailed")[0]?.waitedMs).toBeGreaterThanOrEqual(30_000);
  });

  test("gets the lock at the first try after its release, and reports no failure", async () => {
    const { client, locker, ends, runs, lasting, work } = await blocked(15_000);

    expect(await lasting(call(locker, { retry }, work))).toBe(2);
    expect(runs).toEqual(["ran"]);
    expect(ends).not.toContain("failed");
    expect(client.events("acquired")[0]).toMatchObject({ attempts: 2 * perTry + 1 });
  });

  test.for(["ABORTED", "CLOSED"])("rejects with %s in the middle of a delay", async (code) => {
    const { stage, locker, lasting, work } = await blocked(100_000);
    const abort = new AbortController();
    const outcome = call(locker, { retry, signal: abort.signal }, work);
    void stage.time.sleep(5_000).then(() => (code === "CLOSED" ? void locker.close() : abort.abort()));

    expect(await lasting(outcome)).toBe(0);
    await expect(outcome).rejects.toMatchObject({ code });
  });

  test(`${name in TRYING ? "ignores" : "follows"} the locker's default`, async () => {
    const { locker, lasting, work } = await blocked(100_000, { retry });
    expect(await lasting(call(locker, {}, work))).toBe(name in TRYING ? 0 : 3);
  });

  test("never repeats a callback, even one that fails to get another lock", async () => {
    const { stage, locker, runs, work } = await blocked(0);
    await stage.wait(stage.client().locker.acquire("b"));
    const failing = (): Promise<unknown> => (work(), locker.acquire("b", { waitMs: 0 }));

    expect(await stage.error(call(locker, { retry }, failing))).toMatchObject({ key: "b" });
    expect(runs).toEqual(["ran"]);
  });
});

test("a call's waitMs replaces a default retry, and its retry a default waitMs", async () => {
  const retrying = await blocked(100_000, { retry });
  expect(await retrying.lasting(retrying.locker.acquire("a", { waitMs: 12_000 }))).toBe(1);
  const waiting = await blocked(100_000, { waitMs: 90_000 });
  expect(await waiting.lasting(waiting.locker.acquire("a", { retry: { ...retry, count: 2 } }))).toBe(2);
});

test("the last error names the holder, and the call counts as a waiter until then", async () => {
  const { stage, locker } = await blocked(100_000);
  const outcome = locker.acquire("a", { retry });
  expect(locker.status().waiters).toBe(1);
  expect(await stage.error(outcome)).toMatchObject({ holder: { label: expect.any(String) } });
});

test("retries outlast an outage", async () => {
  const { stage, client, locker } = await blocked(0);
  for (const link of client.links) link.kill();
  void stage.time.sleep(12_000).then(() => client.links.forEach((link) => link.revive()));

  await stage.wait(locker.acquire("b", { retry }));
  expect(client.events("acquireFailed")).toEqual([]);
});

test("a reentrant call retries while its sibling has the lock", async () => {
  const { stage, locker, runs, work } = await blocked(0);
  const reentrant = true;
  await stage.wait(
    locker.withLock("b", { reentrant }, () =>
      Promise.all([
        locker.withLock("b", { reentrant }, () => stage.time.sleep(15_000).then(() => runs.push("sibling"))),
        locker.withLock("b", { reentrant, retry }, work),
      ]),
    ),
  );
  expect(runs).toEqual(["sibling", "ran"]);
});

test("a call that would deadlock with its caller isn't retried", async () => {
  const { locker, lasting, work } = await blocked(0);
  const lock = locker.readWriteLock("b");
  const outcome = lock.withRead(() => lock.withWrite({ retry }, work));

  expect(await lasting(outcome)).toBe(0);
  await expect(outcome).rejects.toMatchObject({ code: "LOCK_HELD", heldHere: true });
});

test("withLock with a hold takes retry in place of waitMs", async () => {
  const { locker, runs, lasting, work } = await blocked(15_000);
  expect(await lasting(locker.withLock("a", { minHoldMs: 1_000, retry }, work))).toBe(2);
  expect(runs).toEqual(["ran"]);
});

test("tryWithLock with a hold refuses retry, which could outlast another host's hold", async () => {
  const { stage, locker, work } = await blocked(0);
  const error = await stage.error(locker.tryWithLock("b", { minHoldMs: 15_000, retry }, work));
  expect(error).toMatchObject({ code: "INVALID_OPTION", option: "retry" });
});

test.for<[object, string]>([
  [{ retry, waitMs: 0 }, "option waitMs must be omitted if retry is set"],
  [{ retry: 3 }, "option retry must be an object such as { count: 10, delayMs: 200 }; got 3"],
  [{ retry: { delayMs: 5 } }, "option retry.count must be a whole number from 0 to 1000000; got undefined"],
  [{ retry: { count: -1 } }, "option retry.count must be a whole number from 0 to 1000000; got -1"],
  [{ retry: { count: 1, delayMs: 0.5 } }, "option retry.delayMs must be a whole number"],
  [
    { retry: { count: 1, delay: 5 } },
    'unknown option "delay"; expected one of the options of retry: count, delayMs',
  ],
  [{ retryCount: 3 }, 'unknown option "retryCount"; expected retry: { count, delayMs }'],
  [{ retryDelay: 3 }, 'unknown option "retryDelay"; expected retry: { count, delayMs }'],
])("a locker and every call refuse %j", async ([options, message]) => {
  const stage = createStage();
  const refusal = { code: "INVALID_OPTION", message: expect.stringContaining(message) };
  expect(() => stage.client({ waitMs: undefined, ...options })).toThrow(expect.objectContaining(refusal));
  for (const call of Object.values({ ...WAITING, ...TRYING }))
    await expect(call(stage.client().locker, options, () => undefined)).rejects.toMatchObject(refusal);
});
