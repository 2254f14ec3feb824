/** Virtual time for tests and simulations. The same seed gives the same run. */
import { EventQueue } from "./event-queue.js";
import { seededRandom } from "./random.js";
import { createClocks, VirtualTimeError, type VirtualClockOptions, type World } from "./virtual-clock.js";
import { createProcess, type VirtualProcess } from "./virtual-process.js";

/** Options for {@link createVirtualTime}. */
export interface VirtualTimeOptions {
  /** An integer. */
  readonly seed: number;
  /**
   * Lets promises settle between two events. The default waits for 100 consecutive microtask ticks without
   * simulated activity. In Node, `() => new Promise((done) => setImmediate(done))` is faster, handles promise
   * chains of any length, and reports unhandled rejections as in production.
   */
  readonly drain?: (() => Promise<void>) | undefined;
}

/** The clocks of one simulated backend, for the `clock` option of `memory()`. */
export interface VirtualClock {
  /** Monotonic time in milliseconds, from an arbitrary origin. */
  nowMs(): number;
  wallMicros(): bigint;
  /** Sets the wall clock forward or back. */
  jumpWall(ms: number): void;
}

/** Controls the passage of time in a simulation. */
export interface VirtualTime {
  /** True time in milliseconds, from 0. No process can see it. */
  trueMs(): number;
  /** Uniform in [0, 1). Every process has a generator of its own. */
  random(): number;
  /** Creates a simulated process that starts at the current time. */
  process(options?: VirtualClockOptions): VirtualProcess;
  backendClock(options?: VirtualClockOptions): VirtualClock;
  /** Resolves after `ms` of true time. Time only passes in `advance` and `until`. */
  sleep(ms: number): Promise<void>;
  /** Lets `ms` of true time pass. Events run in order, and promises settle in between. */
  advance(ms: number): Promise<void>;
  /**
   * Lets time pass until `promise` settles, and then settles with the same result. Rejects with a
   * {@link VirtualTimeError} after `limitMs`, or if no event is left that could settle the promise.
   */
  until<T>(promise: Promise<T>, limit: { readonly limitMs: number }): Promise<T>;
}

/** Ticks without activity after which promises count as settled: more than the longest chain of awaits. */
const QUIET_TICKS = 100;
const SETTLED = Promise.resolve();
/** The same, before `until` gives up because no event is left. */
const QUIET_TICKS_AT_THE_END = 10_000;
/** An endless loop of microtasks fails after this many ticks, instead of hanging the test. */
const MAX_TICKS = 10_000_000;

/**
 * Creates a simulation whose true time starts at 0.
 *
 * @example
 * ```ts
 * import { createLocker } from "quorum-lock";
 * import { memory } from "quorum-lock/memory";
 * import { createVirtualTime } from "quorum-lock/testing";
 *
 * const time = createVirtualTime({ seed: 1 });
 * const backends = [1, 2, 3].map(() => memory({ clock: time.backendClock({ ratePpm: 200 }) }));
 * const locker = createLocker({ backends, system: time.process() });
 * const lease = await time.until(locker.acquire("invoice:42"), { limitMs: 1_000 });
 * ```
 */
export function createVirtualTime(options: VirtualTimeOptions): VirtualTime {
  const seeds = seededRandom(options.seed);
  const line = new TimeLine(options.drain);
  const freshWorld = (): World => ({
    trueMs: () => line.nowMs,
    plan: (atMs, run) => line.queue.plan(atMs, run),
    touch: () => line.touch(),
    random: seededRandom(Math.floor(seeds() * 2 ** 32)),
  });
  const world = freshWorld();
  return {
    trueMs: world.trueMs,
    random(): number {
      line.touch();
      return world.random();
    },
    process: (clock = {}) => createProcess(freshWorld(), clock),
    backendClock: (clock = {}) => createBackendClock(freshWorld(), clock),
    sleep(ms: number): Promise<void> {
      line.touch();
      return new Promise((resolve) => line.queue.plan(line.nowMs + Math.max(0, ms), resolve));
    },
    advance: (ms) => line.advance(ms),
    until: (promise, { limitMs }) => line.until(promise, limitMs),
  };
}

function createBackendClock(world: World, options: VirtualClockOptions): VirtualClock {
  const { localMs, wallMicros, jumpWall } = createClocks(world, options);
  return { nowMs: () => localMs(world.trueMs()), wallMicros, jumpWall };
}

/** True time, which advances from one event to the next. */
class TimeLine {
  nowMs = 0;
  readonly queue = new EventQueue();
  readonly #drain: () => Promise<void>;
  #touches = 0;
  #isRunning = false;

  constructor(drain: () => Promise<void> = () => this.#quiet(QUIET_TICKS)) {
    this.#drain = drain;
  }

  touch(): void {
    this.#touches++;
  }

  async advance(ms: number): Promise<void> {
    const endMs = this.nowMs + ms;
    await this.#run(endMs, () => false);
    this.nowMs = endMs;
  }

  async until<T>(promise: Promise<T>, limitMs: number): Promise<T> {
    let isSettled = false;
    const markSettled = (): void => {
      isSettled = true;
    };
    promise.then(markSettled, markSettled);

    const endMs = this.nowMs + limitMs;
    while (!isSettled) {
      await this.#run(endMs, () => isSettled);
      if (isSettled) break;
      if (this.queue.next() !== undefined) {
        this.nowMs = endMs;
        throw new VirtualTimeError(`the promise did not settle within ${limitMs} ms of virtual time`);
      }
      // A promise chain that outlasts the drain may still schedule an event.
      await this.#quiet(QUIET_TICKS_AT_THE_END);
      if (!isSettled && this.queue.next() === undefined) {
        throw new VirtualTimeError("the promise did not settle, and no event is left that could settle it");
      }
    }
    return promise;
  }

  /** Runs the events up to `endMs`, or until `stop` returns true. */
  async #run(endMs: number, stop: () => boolean): Promise<void> {
    if (this.#isRunning) {
      throw new VirtualTimeError("time is already advancing: await one advance() or until() before the next");
    }
    if (!(endMs >= this.nowMs) || endMs === Number.POSITIVE_INFINITY) {
      throw new VirtualTimeError(
        `time must advance by a finite number of ms, 0 or more; got ${endMs - this.nowMs} ms`,
      );
    }
    this.#isRunning = true;
    try {
      await this.#drain();
      while (!stop()) {
        const next = this.queue.takeUntil(endMs);
        if (next === undefined) return;
        this.nowMs = next.atMs;
        next.run?.();
        await this.#drain();
      }
    } finally {
      this.#isRunning = false;
    }
  }

  /** Lets promises settle until there has been no simulated activity for `ticks` ticks. */
  async #quiet(ticks: number): Promise<void> {
    let untouched = 0;
    for (let tick = 0; untouched < ticks; tick++) {
      if (tick === MAX_TICKS) {
        throw new VirtualTimeError("promises settle one another in an endless loop, so time cannot advance");
      }
      const before = this.#touches;
      await SETTLED;
      untouched = this.#touches === before ? untouched + 1 : 0;
    }
  }
}
