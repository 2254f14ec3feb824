/** A writer also holds the plain lock of its name. */
import { describe, expect, test } from "vitest";
import type { Locker, ReadWriteLock } from "../../../../../src/index.js";
import { createStage, startedClient, startedStage } from "../../locker/stage.js";

const DAY_MICROS = 86_400_000_000;
const REENTRANT = { reentrant: true };
const noWork = (): void => undefined;

type Job = (lease: { readonly token: number }) => unknown;
type Call = (locker: Locker, job: Job) => Promise<unknown>;

const write: Call = (locker, job) => locker.readWriteLock("k").withWrite(job);
const PLAIN: Record<string, Call> = {
  withLock: (locker, job) => locker.withLock("k", job),
  "withLock of several keys": (locker, job) => locker.withLock(["j", "k"], () => job({ token: 0 })),
  "a reentrant withLock": (locker, job) => locker.withLock("k", REENTRANT, job),
  "a hold": (locker, job) => locker.withLock("k", { minHoldMs: 10, waitMs: 2_000 }, job),
};

describe.each(Object.entries(PLAIN))("a writer and %s", (_, plain) => {
  test.each([
    ["the writer", [write, plain]],
    ["the plain lock", [plain, write]],
  ])("of one locker take turns if %s comes first", async (_who, calls) => {
    const { stage, locker } = await startedStage();
    const steps: string[] = [];
    const running = calls.map(async (call, i) => {
      await stage.time.sleep(100 * i);
      await call(locker, async () => {
        steps.push(`${i} begins`);
        await stage.time.sleep(500);
        steps.push(`${i} ends`);
      });
    });
    await stage.wait(Promise.all(running));
    expect(steps).toEqual(["0 begins", "0 ends", "1 begins", "1 ends"]);
  });

  test.each(["at once", "after an await"])(
    "fail at once if the writer is nested inside, %s",
    async (when) => {
      const { stage, locker } = await startedStage();
      // The first time, the locker has had no reason to follow its plain locks.
      for (const round of ["first", "second"]) {
        const nested = plain(locker, async () => {
          if (when !== "at once") await stage.time.sleep(5);
          await write(locker, noWork);
        });
        expect(await stage.lasting(nested), round).toBeLessThan(100);
        expect((await stage.error(nested)).message, round).toMatch(/would deadlock.*reentrant: true/);
      }
    },
  );
});

test.each<[string, (locker: Locker) => Promise<unknown>]>([
  ["withLock", (locker) => locker.withLock(["j", "k"], noWork)],
  ["tryWithLock", (locker) => locker.tryWithLock("k", noWork)],
  ["acquire", (locker) => locker.acquire("k")],
  ["tryAcquire", (locker) => locker.tryAcquire("k")],
  ["runAsLeader", (locker) => locker.runAsLeader("k", noWork)],
])("%s inside a writer fails at once", async (_, inner) => {
  const { stage, locker } = await startedStage();
  const nested = write(locker, () => inner(locker));
  expect(await stage.lasting(nested)).toBeLessThan(100);
  expect((await stage.error(nested)).message).toMatch(/would deadlock.*reentrant: true/);
});

test("a writer inside the leader of its name fails at once", async () => {
  const { stage, locker } = await startedStage();
  const lock = locker.readWriteLock("k");
  let error: unknown;
  const leading = locker.runAsLeader("k", () =>
    lock.withWrite(noWork).catch((each: unknown) => (error = each)),
  );
  expect(await stage.lasting(leading)).toBeLessThan(100);
  expect(error).toMatchObject({ code: "LOCK_HELD" });
});

test("a reentrant call borrows the lease, whichever is outside, and readers stay out", async () => {
  const { stage, locker } = await startedStage();
  const other = (await startedClient(stage)).locker.readWriteLock("k");
  const lock = locker.readWriteLock("k");
  const inner =
    (outer: { readonly token: number }): Job =>
    async ({ token }) => [
      token - outer.token,
      await other.withRead({ waitMs: 0 }, () => "read").catch(({ code }: { code: string }) => code),
    ];

  const lockInside = lock.withWrite((outer) => locker.withLock("k", REENTRANT, inner(outer)));
  expect(await stage.wait(lockInside)).toEqual([0, "LOCK_HELD"]);
  const writeInside = locker.withLock("k", REENTRANT, async (outer) => [
    await lock.withWrite(REENTRANT, inner(outer)),
    outer.remainingMs > 0,
  ]);
  expect(await stage.wait(writeInside)).toEqual([[0, "LOCK_HELD"], true]);
  expect(await stage.wait(other.withWrite({ waitMs: 0 }, () => "written"))).toBe("written");
});

test("isLocked sees a writer, and not a reader", async () => {
  const { stage, locker } = await startedStage();
  const lock = locker.readWriteLock("k");
  const isLocked = (): Promise<boolean> => locker.isLocked("k");
  expect([await stage.wait(lock.withWrite(isLocked)), await stage.wait(lock.withRead(isLocked))]).toEqual([
    true,
    false,
  ]);
});

test("getHolder shows a writer's token", async () => {
  const { stage, locker } = await startedStage();
  const tokens = await stage.wait(
    write(locker, async ({ token }) => [token, (await locker.getHolder("k"))?.token]),
  );
  expect(new Set(tokens as unknown[]).size).toBe(1);
});

test("a writer that waits for a plain holder lets readers in", async () => {
  const { stage, locker } = await startedStage();
  await stage.wait(locker.acquire("k"));
  (await startedClient(stage)).locker.readWriteLock("k").withWrite(noWork).catch(noWork);
  await stage.time.advance(100);
  expect(await stage.wait(locker.readWriteLock("k").withRead({ waitMs: 0 }, () => "read"))).toBe("read");
});

test.each<[string, (locker: Locker, between: () => Promise<void>) => Promise<unknown>]>([
  [
    "a reader takes the plain lock",
    (locker, between) =>
      locker.readWriteLock("k").withRead(() => between().then(() => locker.withLock("k", noWork))),
  ],
  [
    "a plain holder reads",
    (locker, between) =>
      locker.withLock("k", () => between().then(() => locker.readWriteLock("k").withRead(noWork))),
  ],
])("a waiting writer causes no deadlock if %s", async (_, nested) => {
  for (const afterMs of [200, 1_500, 4_000]) {
    const { stage, locker } = await startedStage();
    const other = (await startedClient(stage)).locker.readWriteLock("k");
    const writing = stage.time.sleep(100).then(() => other.withWrite({ waitMs: 40_000 }, noWork));
    const both = Promise.all([nested(locker, () => stage.time.sleep(afterMs)), writing]);
    expect(await stage.lasting(both)).toBeLessThan(afterMs + 1_500);
    await both;
  }
});

test("a writer gets its turn among slow readers and slow plain holders", async () => {
  const { stage, locker } = await startedStage();
  let isDone = false;
  const slowWork = (): Promise<void> => stage.time.sleep(2_500);
  const options = { waitMs: 60_000 };
  const running = [0, 1, 2, 3].map(async (i) => {
    const other = stage.client().locker;
    await stage.time.sleep(600 * i);
    for (let round = 0; round < 100 && !isDone; round++)
      await (i % 2 === 0
        ? other.readWriteLock("k").withRead(options, slowWork)
        : other.withLock("k", options, slowWork));
  });
  await stage.time.advance(3_000);
  await stage.wait(locker.readWriteLock("k").withWrite({ waitMs: 40_000 }, () => (isDone = true)));
  await stage.wait(Promise.all(running));
});

test("a locker's first writer waits if it is only inside the lock of another key", async () => {
  const { stage, locker } = await startedStage();
  const holding = locker.withLock("k", () => stage.time.sleep(500));
  await stage.time.advance(100);
  const writing = locker.withLock("other", () => write(locker, () => "written"));
  expect(await stage.wait(Promise.all([holding, writing]))).toEqual([undefined, "written"]);
});

// Tokens follow the clock, so only a raised counter shows whether both kinds share one.
test("tokens increase across both kinds if their counter is far ahead", async () => {
  const { stage, locker } = await startedStage();
  const tokens = [(await stage.wait(locker.withLock("k", ({ token }) => token))) + DAY_MICROS];
  await stage.wait(locker.admin.raiseToken("k", tokens[0] as number));
  for (const call of [write, PLAIN["withLock"], write, write] as Call[])
    await stage.wait(call(locker, ({ token }) => tokens.push(token)));
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
});

test("writers don't starve each other beside reads that outlast their patience", async () => {
  const stage = createStage();
  const untilMs = stage.time.trueMs() + 45_000;
  const repeat = async (call: (lock: ReadWriteLock) => Promise<unknown>): Promise<void> => {
    const lock = stage.client({ ttlMs: 30_000, waitMs: 10_000 }).locker.readWriteLock("k");
    while (stage.time.trueMs() < untilMs) await call(lock).then(() => stage.time.sleep(20));
  };
  await startedClient(stage);

  let writes = 0;
  const readers = [1, 2, 3].map(() =>
    repeat((lock) => lock.withRead({ waitMs: 60_000 }, () => stage.time.sleep(3_000))),
  );
  const writers = [1, 2, 3, 4].map(() =>
    repeat((lock) => lock.withWrite(() => stage.time.sleep(50).then(() => writes++))),
  );
  await stage.wait(Promise.all([...readers, ...writers]));
  expect(writes).toBeGreaterThan(30);
});

test("a reader that has waited long at the gate follows a short write at once", async () => {
  const { stage, locker } = await startedStage();
  const [writer, reader] = [await startedClient(stage), await startedClient(stage)];
  const options = { ttlMs: 30_000, waitMs: 60_000 };
  void locker.readWriteLock("k").withRead(options, () => stage.time.sleep(4_000));
  await stage.time.advance(100);
  const writing = writer.locker.readWriteLock("k").withWrite(options, () => stage.time.sleep(50));
  await stage.time.advance(100);
  const reading = reader.locker.readWriteLock("k").withRead(options, noWork);

  await stage.wait(writing);
  expect(await stage.lasting(reading)).toBeLessThan(20);
});

test.each<[string, (locker: Locker, signal: AbortSignal, job: () => void) => Promise<unknown>]>([
  [
    "a nested read",
    (locker, signal, job) => {
      const lock = locker.readWriteLock("k");
      return lock.withRead(() => lock.withRead({ signal }, job));
    },
  ],
  [
    "a reentrant call",
    (locker, signal, job) =>
      locker.withLock("k", REENTRANT, () => locker.withLock("k", { ...REENTRANT, signal }, job)),
  ],
])("%s that shares a lease doesn't start if its signal has aborted", async (_, call) => {
  const { stage, locker } = await startedStage();
  const running = call(locker, AbortSignal.abort(), () => expect.fail("it ran"));
  expect((await stage.error(running)).code).toBe("ABORTED");
});
