/** The calls that applications make to each kind of lock. */
import type { Locker } from "../../../src/index.js";
import { seededRandom } from "../../../src/testing/random.js";
import type { VirtualTime } from "../../../src/testing/virtual-time.js";

export interface Demand {
  readonly keys: readonly string[];
  /** A write, or a call for many keys. It shares no key, and an ideal queue lets nobody pass it. */
  readonly isBig?: boolean;
}

export interface Call extends Demand {
  readonly atMs: number;
  readonly holdMs: number;
}

export interface Workload {
  /** The mean. A hold varies by half of it. */
  readonly holdMs: number;
  /**
   * The capacity, in calls per hold. Where it isn't obvious, it is about the rate at which an ideal queue
   * refuses 1%.
   */
  readonly perHold: number;
  /** How many calls may have a key at once. */
  readonly room: number;
  readonly calls: number;
  readonly waitMs: number;
  /** Per call and server. */
  readonly maxRequests: number;
  /** Likewise. A semaphore's polls read every permit, and this many keys don't count as requests. */
  readonly polledKeys?: number;
  draw(random: () => number, index: number): Demand;
  prepare?(bystander: Locker): Promise<unknown>;
  lock(
    locker: Locker,
    demand: Demand,
    job: (lease: { readonly remainingMs: number }) => Promise<void>,
    time: VirtualTime,
  ): Promise<void>;
}

const USUAL = { holdMs: 200, room: 1, calls: 200, waitMs: 5_000, maxRequests: 30 };

function locks(perHold: number, draw: Workload["draw"]): Workload {
  return { ...USUAL, perHold, draw, lock: (locker, { keys }, job) => locker.withLock(keys, job) };
}

/**
 * Each call makes its own semaphore object, as a request handler does. Long jobs hold `stuck` permits
 * throughout.
 */
function semaphore(permits: number, stuck = 0): Workload {
  const room = permits - stuck;
  const of = (locker: Locker) => locker.semaphore("s", { permits });
  return {
    ...USUAL,
    room,
    perHold: room,
    calls: Math.max(USUAL.calls, 10 * room),
    polledKeys: permits + 4 * stuck,
    draw: () => ({ keys: ["s"] }),
    prepare: (locker) =>
      Promise.all(Array.from({ length: stuck }, () => of(locker).acquire({ keepAlive: true }))),
    lock: (locker, _, job) => of(locker).withPermit(job),
  };
}

function readWrite(perHold: number, writes: number): Workload {
  return {
    ...USUAL,
    perHold,
    room: Infinity,
    draw: (random) => ({ keys: ["rw"], isBig: random() < writes }),
    lock: (locker, { isBig }, job) =>
      isBig === true ? locker.readWriteLock("rw").withWrite(job) : locker.readWriteLock("rw").withRead(job),
  };
}

function someOf100(count: number, random: () => number): Demand {
  const keys = new Set<string>();
  while (keys.size < count) keys.add(`k${Math.floor(100 * random())}`);
  return { keys: [...keys], isBig: count > 10 };
}

export const WORKLOADS = {
  "one key": locks(1, () => ({ keys: ["hot"] })),
  "a hot key among 100": locks(3.3, (random) => (random() < 0.3 ? { keys: ["hot"] } : someOf100(1, random))),
  "2 permits": semaphore(2),
  "8 permits with brief holds": { ...semaphore(8), holdMs: 20, calls: 400 },
  "50 permits": semaphore(50),
  "100 permits": semaphore(100),
  "5 permits that are left of 50": semaphore(50, 45),
  "50 permits without a wait": { ...semaphore(50), waitMs: 0 },
  "the same 2 keys": locks(1, () => ({ keys: ["a", "b"] })),
  "transfers from one account": {
    ...locks(1, (_, i) => ({ keys: ["payer", `employee:${i}`] })),
    maxRequests: 15,
  },
  "3 of 100 keys": { ...locks(23.5, (random) => someOf100(3, random)), calls: 300, maxRequests: 60 },
  "5 of 100 keys": { ...locks(9.7, (random) => someOf100(5, random)), maxRequests: 100 },
  "20 keys among calls for one": {
    ...locks(61, (random, i) => someOf100(i % 200 === 50 ? 20 : 1, random)),
    calls: 1_600,
  },
  "5% writes": { ...readWrite(8.8, 0.05), calls: 300 },
  "1% writes with brief holds": { ...readWrite(40, 0.01), holdMs: 20, calls: 1_200 },
} satisfies Record<string, Workload>;

/** A fraction of the capacity. A peak is 60%, after three holds' time at 200%. */
export type Load = number | "peak";

/**
 * A Poisson process: calls arrive whether or not earlier ones have finished. Each occupies its keys for
 * `overheadMs` longer.
 */
export function arrivals(workload: Workload, load: Load, overheadMs: number, seed: number): readonly Call[] {
  const { holdMs, perHold } = workload;
  const random = seededRandom(seed);
  let atMs = 0;
  return Array.from({ length: workload.calls }, (_, i) => {
    const atPeak = atMs < 3 * holdMs ? 2 : 0.6;
    const perMs = ((load === "peak" ? atPeak : load) * perHold) / (holdMs + overheadMs);
    atMs -= Math.log(1 - random()) / perMs;
    return { atMs, holdMs: holdMs * (0.5 + random()), ...workload.draw(random, i) };
  });
}
