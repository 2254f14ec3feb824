/** Simulated clocks, each with its own rate, origin and wall-clock offset. */
import type { Happening } from "./event-queue.js";
import type { Random } from "./random.js";

/** How one clock deviates from true time. */
export interface VirtualClockOptions {
  /** The drift of its monotonic clock, in parts per million; positive is faster. Default 0. */
  readonly ratePpm?: number | undefined;
  /** How far its wall clock is ahead, in milliseconds. The wall clock runs at the true rate. Default 0. */
  readonly wallOffsetMs?: number | undefined;
}

/** Thrown when a simulation can't proceed as requested. */
export class VirtualTimeError extends Error {
  readonly code = "VIRTUAL_TIME";
  override readonly name: string = "VirtualTimeError";
}

/** The simulated world, as one process or backend sees it. */
export interface World {
  trueMs(): number;
  plan(atMs: number, run: () => void): Happening;
  /** Reports activity, so that time does not advance yet. */
  touch(): void;
  readonly random: Random;
}

/** Wall time at true time 0: a day in 2027. */
const START_MICROS = 1_800_000_000_000_000n;

/**
 * Each clock starts at a random value below this, which exposes code that compares instants of two processes.
 */
const MAX_ZERO_MS = 1_000_000;

/** The two clocks of one host. Each reading counts as activity. */
interface Clocks {
  /** Local milliseconds in one true millisecond. */
  readonly ratio: number;
  /** The reading of the monotonic clock at a point of true time. */
  localMs(trueMs: number): number;
  wallMicros(): bigint;
  jumpWall(ms: number): void;
}

/** The monotonic clock starts now, at a random integer number of milliseconds. */
export function createClocks(world: World, options: VirtualClockOptions): Clocks {
  const ratio = 1 + (options.ratePpm ?? 0) / 1e6;
  if (!(ratio > 0)) throw new VirtualTimeError(`ratePpm must be above -1,000,000; got ${options.ratePpm}`);
  const zero = Math.floor(world.random() * MAX_ZERO_MS);
  const startedAt = world.trueMs();
  let offsetMs = options.wallOffsetMs ?? 0;
  return {
    ratio,
    localMs(trueMs): number {
      world.touch();
      return zero + (trueMs - startedAt) * ratio;
    },
    wallMicros(): bigint {
      world.touch();
      return START_MICROS + BigInt(Math.floor((world.trueMs() + offsetMs) * 1000));
    },
    jumpWall: (ms) => void (offsetMs += ms),
  };
}
