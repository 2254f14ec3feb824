import { expect, test } from "vitest";
import { LeaseTable } from "../../../../../src/core/locker/renewal-worker/lease-table.js";
import {
  LOAD_AFTER_MS,
  LOAD_PAUSE_MS,
  Preloader,
} from "../../../../../src/core/locker/renewal-worker/preloader.js";
import { processSystem } from "../../../../../src/core/locker/time/system.js";
import { instant } from "../../../../../src/core/protocol/time.js";
import { drain } from "../stage.js";

/** `outcomes` are those of its tries to load, in order. */
function preloaderWith(...outcomes: readonly (boolean | Promise<boolean>)[]) {
  const table = new LeaseTable();
  const tried: number[] = [];
  let nowMs = 0;
  const system = { ...processSystem, now: () => instant(nowMs) };
  const preloader = new Preloader(table, system, async (locker) => outcomes[tried.push(locker) - 1] ?? true);

  const hold = (locker: number, owner: string) =>
    table.add(locker, { key: "key", owner, token: 1n, ttlMs: 1, maxBlockMs: 1 }, instant(Infinity));
  const pollAfter = async (ms: number): Promise<void> => {
    nowMs += ms;
    preloader.poll();
    await drain();
  };
  return { preloader, tried, hold, pollAfter };
}

test("loads each locker once, when one of its leases has lasted long enough", async () => {
  const { tried, hold, pollAfter } = preloaderWith();
  hold(7, "a");
  hold(7, "b");
  await pollAfter(0);
  hold(8, "c");
  await pollAfter(LOAD_AFTER_MS - 1);
  expect(tried).toEqual([]);
  await pollAfter(1);
  expect(tried).toEqual([7]);
  await pollAfter(10 * LOAD_PAUSE_MS);
  expect(tried).toEqual([7, 8]);
});

test("loads nothing for any number of short leases", async () => {
  const { tried, hold, pollAfter } = preloaderWith();
  for (const owner of ["a", "b", "c"]) {
    const lease = hold(0, owner);
    await pollAfter(LOAD_AFTER_MS);
    lease?.leave();
  }
  expect(tried).toEqual([]);
});

test("tries again after a pause if loading has failed", async () => {
  const { tried, hold, pollAfter } = preloaderWith(false, true);
  hold(0, "a");
  for (const ms of [0, LOAD_AFTER_MS, LOAD_PAUSE_MS - 1]) await pollAfter(ms);
  expect(tried).toEqual([0]);
  for (const ms of [1, LOAD_PAUSE_MS]) await pollAfter(ms);
  expect(tried).toEqual([0, 0]);
});

test("keeps its thread awake until a try is over, even if the lease has ended", async () => {
  let finish: (isLoaded: boolean) => void = () => undefined;
  const { preloader, hold, pollAfter } = preloaderWith(new Promise((resolve) => (finish = resolve)));
  const lease = hold(0, "a");
  for (const ms of [0, LOAD_AFTER_MS]) await pollAfter(ms);
  lease?.leave();
  await pollAfter(LOAD_PAUSE_MS);
  expect(preloader.isIdle).toBe(false);

  finish(true);
  for (const ms of [0, LOAD_PAUSE_MS]) await pollAfter(ms);
  expect(preloader.isIdle).toBe(true);
});
