/** How a call learns that its own locker is in the way. */
import { expect, test } from "vitest";
import type { AcquireOptions, Locker } from "../../../../src/index.js";
import { createStage, startedClient } from "../locker/stage.js";

type Call = (locker: Locker, work: () => unknown) => Promise<unknown>;

const NOW = { waitMs: 0 };
const plain: Call = (locker, work) => locker.withLock("a", NOW, work);
const several: Call = (locker, work) => locker.withLock(["0", "a"], NOW, work);
const permit: Call = (locker, work) => locker.semaphore("a", { permits: 1 }).withPermit(NOW, work);
const read: Call = (locker, work) => locker.readWriteLock("a").withRead(NOW, work);
const write: Call = (locker, work) => locker.readWriteLock("a").withWrite(NOW, work);

test.for<[string, Call, Call]>([
  ["a plain lock", plain, plain],
  ["one of several keys", plain, several],
  ["a semaphore", permit, permit],
  ["a reader's lock, for a writer", read, write],
  ["a writer's lock, for a reader", write, read],
  ["a plain lock, for a writer", plain, write],
])("LOCK_HELD says whether this locker holds %s", async ([, first, second]) => {
  const stage = createStage();
  const [own, other] = [await startedClient(stage), await startedClient(stage)];
  void first(own.locker, () => stage.time.sleep(5_000));
  await stage.time.advance(1_000);

  expect(await stage.error(second(own.locker, () => undefined))).toMatchObject({ heldHere: true });
  expect(await stage.error(second(other.locker, () => undefined))).toMatchObject({ heldHere: false });
});

test("it also says so among more than a thousand leases, as they come and go", async () => {
  const stage = createStage({ n: 1 });
  const [{ locker }, other] = [await startedClient(stage), await startedClient(stage)];
  await stage.wait(locker.acquire(Array.from({ length: 1_000 }, (_, i) => `${i}`)));

  for (const key of ["a", "b"]) {
    const lease = await stage.wait(locker.acquire(key));
    expect(await stage.error(locker.acquire(key, NOW))).toMatchObject({ heldHere: true });
    await stage.wait(lease.release());
    await stage.wait(other.locker.acquire(key));
    expect(await stage.error(locker.acquire(key, NOW))).toMatchObject({ heldHere: false });
  }
});

test.for<[AcquireOptions, number]>([
  [{}, 7_000],
  [{ waitMs: 4_000 }, 4_000],
  [{ retry: { count: 100, delayMs: 200 } }, 7_000],
])(
  "a nested call with %j warns once within %d ms, and points to the outer lease",
  async ([options, withinMs]) => {
    const stage = createStage();
    const client = await startedClient(stage, { waitMs: 40_000 });
    const { locker } = client;
    const outcome = locker.withLock("a", () => locker.withLock("a", options, () => undefined));
    outcome.catch(() => undefined);
    const warning = { code: "LONG_WAIT", key: "a", message: expect.stringContaining("use it here") };

    await stage.time.advance(withinMs);
    expect(client.events("warning")).toEqual([warning]);
    await stage.error(outcome);
    expect(client.events("warning")).toEqual([warning]);
  },
);

test("calls that take turns at a key, or wait for another locker, don't warn", async () => {
  const stage = createStage();
  const [client, other] = [await startedClient(stage, { waitMs: 40_000 }), await startedClient(stage)];
  void other.locker.withLock("a", () => stage.time.sleep(10_000));
  await stage.time.advance(100);

  const calls = Array.from({ length: 8 }, () => client.locker.withLock("a", () => stage.time.sleep(2_000)));
  await stage.wait(Promise.all(calls));
  expect(client.events("warning")).toEqual([]);
});
