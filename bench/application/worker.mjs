/**
 * An application's process, with one lock. Its work under the lock is a timer, which stands for a query or an
 * API call.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "../figures.mjs";
import { measure } from "../measure.mjs";
import { serve } from "../serve.mjs";
import { openLock } from "./locks.mjs";

/** The process is idle once it uses no more than `cpuMs` within `forMs`. */
const IDLE = { cpuMs: 2, forMs: 30, maxChecks: 100 };

/** @type {import("./locks.mjs").Lock} */
let lock;
let keys = 0;

serve({ open, holdMany, runCallers, lockManyKeys, replay });

/** Takes a first lock, which opens the connections. */
async function open(settings) {
  lock = await openLock(settings);
  // The same under another name, so that calls for free keys get their own rows.
  lock.usingFree = lock.using;
  await lock.using(newKey(), async () => undefined);
  await untilIdle();
}

/** Holds this many locks for `ms`, and resolves to the CPU time meanwhile, in percent of a core. */
async function holdMany({ count, ms }) {
  let end;
  const ended = new Promise((resolve) => (end = resolve));
  /** @type {Promise<unknown>[]} */
  const calls = [];
  // One at a time, so that their renewals are spread out as in an application.
  while (calls.length < count) {
    await new Promise((isHeld) => calls.push(lock.using(newKey(), () => (isHeld(), ended))));
  }
  const cpuBefore = cpuMs();
  await sleep(ms);
  const percent = (100 * (cpuMs() - cpuBefore)) / ms;
  end();
  await Promise.all(calls);
  return percent;
}

/** Each caller locks one free key after another. Resolves to the median of the added latencies. */
async function runCallers({ callers, workMs, ms }) {
  const until = performance.now() + ms;
  const addedMs = [];
  const caller = async (_, i) => {
    await sleep((i * workMs) / callers);
    do {
      // Like a request, each call starts in its own callback. Otherwise the callers whose releases have
      // shared a batch would acquire in the same tick, which flatters a library that batches.
      await sleep(1);
      addedMs.push(await lockFreeKey(Math.round(workMs * (0.75 + Math.random() / 2))));
    } while (performance.now() < until);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  await untilIdle();
  return { p50: median(addedMs) };
}

/** One caller locks and releases `size` new keys in each call, with no work in between. */
async function lockManyKeys({ size, ms }) {
  const call = () => lock.usingAll(Array.from({ length: size }, newKey), async () => undefined);
  const { p50 } = await measure(call, { ms });
  await untilIdle();
  return { usPerKey: p50 / size };
}

/**
 * Makes each call at its time, whether or not earlier ones have finished. Resolves to how long each has
 * waited, and to the CPU time that they have taken together.
 */
async function replay({ calls, waitMs }) {
  const [startedAt, cpuBefore] = [performance.now(), cpuMs()];
  const make = async ({ atMs, method, args, workMs }) => {
    await sleep(atMs);
    // From when the call was due, so that a lock that keeps the event loop busy can't hide the delay.
    const sinceDueMs = () => Math.max(0, performance.now() - startedAt - atMs);
    let waitedMs = Infinity;
    try {
      await lock[method](...args, () => {
        waitedMs = sinceDueMs();
        return sleep(workMs);
      });
    } catch (error) {
      // Not every library has a distinct error for a timeout. One that comes early, or after the work, is
      // something else.
      if (waitedMs < Infinity || sinceDueMs() < waitMs / 2) throw error;
    }
    // redlock counts attempts instead of time, so it can overrun the limit.
    return { method, waitedMs: Math.min(waitedMs, waitMs), isRefused: waitedMs > waitMs };
  };
  const outcomes = await Promise.all(calls.map(make));
  await untilIdle();
  return { outcomes, cpuMs: cpuMs() - cpuBefore };
}

/** Resolves to the added latency: the duration of the call, minus that of the work. */
async function lockFreeKey(workMs) {
  const calledAt = performance.now();
  let workedMs;
  await lock.using(newKey(), async () => {
    const startedAt = performance.now();
    await sleep(workMs);
    workedMs = performance.now() - startedAt;
  });
  return performance.now() - calledAt - workedMs;
}

/** Background work must count against this lock, and not slow down the next one. */
async function untilIdle() {
  await lock?.drain?.();
  for (let check = 0; check < IDLE.maxChecks; check++) {
    const before = cpuMs();
    await sleep(IDLE.forMs);
    if (cpuMs() - before <= IDLE.cpuMs) return;
  }
}

function newKey() {
  return `invoice:${process.pid}:${keys++}`;
}

function cpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
