/** Node reports more than ten listeners on one signal as a memory leak, on stderr. */
import { AsyncLocalStorage } from "node:async_hooks";
import { getEventListeners } from "node:events";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Lease, Locker } from "../../../../src/index.js";
import { drain, startedClient, startedStage } from "../locker/stage.js";

const MANY = 20;

let warnings: string[] = [];
const record = (warning: Error): void => void warnings.push(`${warning.name}: ${warning.message}`);

beforeEach(() => {
  warnings = [];
  process.on("warning", record);
});

afterEach(async () => {
  await drain();
  process.off("warning", record);
  expect(warnings).toEqual([]);
});

function listenManyTimes(signal: AbortSignal): void {
  for (let i = 0; i < MANY; i++) signal.addEventListener("abort", () => undefined);
}

test("one signal for many waits has one listener; it ends all of them, and has none left behind", async () => {
  const { stage, locker } = await startedStage();
  const other = await startedClient(stage);
  await stage.wait(locker.acquire("taken", { keepAlive: true }));
  const { signal, abort } = signalOfService();
  const waiting = Array.from({ length: MANY }, (_, i) => [
    locker.acquire("taken", { signal }),
    other.locker.withLock("taken", { signal }, () => undefined),
    locker.withLock(`free ${i}`, { signal, waitMs: 60_000 }, () => stage.time.sleep(10)),
  ]).flat();
  const codes = Promise.all(waiting.map((each) => each.catch((error: { code: string }) => error.code)));
  await stage.time.advance(100);
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  abort();
  expect(new Set(await stage.wait(codes))).toEqual(new Set(["ABORTED", undefined]));
  expect(getEventListeners(signal, "abort")).toHaveLength(0);
});

test("a lease's signal can be passed to everything that a job awaits", async () => {
  const { stage, locker } = await startedStage();
  await stage.wait(locker.withLock("one", ({ signal }) => listenManyTimes(signal)));
});

type WithSignal = Pick<Lease, "signal">;

test.each<[string, (from: Locker, to: Locker, job: (lease: WithSignal) => void) => Promise<unknown>]>([
  ["one key", (locker, _, job) => locker.withLock("a", job)],
  ["a write", (locker, _, job) => locker.readWriteLock("data").withWrite(job)],
  ["several keys", (locker, _, job) => locker.withLock(["a", "b"], job)],
  ["a leader", (locker, _, job) => locker.runAsLeader("leader", {}, job)],
])("a listener that a job leaves on the signal of its lease goes with the job: %s", async (_, run) => {
  const { stage, ...from } = await startedStage({ n: 6, of: [0, 1, 2] });
  const to = await startedClient(stage, { of: [3, 4, 5] });
  const kept: WeakRef<object>[] = [];
  const job = ({ signal }: WithSignal): void => {
    const ofJob = { signal };
    signal.addEventListener("abort", () => expect(ofJob).toBeDefined());
    kept.push(new WeakRef(ofJob));
  };
  await stage.wait(run(from.locker, to.locker, job));
  expect(kept).toHaveLength(1);
  expect(await isCollected(kept)).toBe(true);
});

test.each<[string, (locker: Locker, options: { waitMs: number; signal?: AbortSignal }) => Promise<unknown>]>([
  ["a lock", (locker, options) => locker.withLock("data", options, () => undefined)],
  ["several keys", (locker, options) => locker.withLock(["data", "other"], options, () => undefined)],
  [
    "a permit",
    (locker, options) => locker.semaphore("data", { permits: 1 }).withPermit(options, () => undefined),
  ],
  ["a read", (locker, options) => locker.readWriteLock("data").withRead(options, () => undefined)],
  ["a write", (locker, options) => locker.readWriteLock("data").withWrite(options, () => undefined)],
])("callers that give up behind a long wait leave no async context behind: %s", async (_, call) => {
  const { stage, locker: holder } = await startedStage();
  const { locker } = await startedClient(stage);
  await stage.wait(holder.semaphore("data", { permits: 1 }).acquire());
  void holder.readWriteLock("data").withWrite(() => new Promise(() => undefined));
  await stage.time.advance(100);
  void call(locker, { waitMs: 3_600_000 });
  await stage.time.advance(1_000);

  const storage = new AsyncLocalStorage<object>();
  const kept: WeakRef<object>[] = [];
  async function request(): Promise<void> {
    const [context, hangUp] = [{}, new AbortController()];
    kept.push(new WeakRef(context));
    const failed = storage.run(context, () =>
      call(locker, { waitMs: 10_000, signal: hangUp.signal }).catch(() => undefined),
    );
    await stage.time.advance(10);
    hangUp.abort();
    await stage.wait(failed);
  }
  for (let i = 0; i < MANY; i++) await request();
  await stage.time.advance(20_000);

  // The first follower's reaction serves them all, and the latest caller may be remembered.
  expect(await isCollected(kept.slice(1, -1))).toBe(true);
  storage.disable();
});

/**
 * Whether all of them were garbage-collected. Collects several times, since a listener may only go after its
 * signal.
 */
async function isCollected(kept: readonly WeakRef<object>[]): Promise<boolean> {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  for (let round = 0; round < 10; round++) {
    await drain();
    collect();
    if (kept.every((each) => each.deref() === undefined)) return true;
  }
  return false;
}

/** A long-lived signal, like the one that a service has for its shutdown. */
function signalOfService(): { readonly signal: AbortSignal; readonly abort: () => void } {
  const controller = new AbortController();
  return { signal: controller.signal, abort: () => controller.abort() };
}
