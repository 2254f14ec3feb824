/** Clocks that follow the true time of a simulation, each with its own rate, zero and wall time. */
import type { Happening } from "./event-queue.js";
import type { Random } from "./random.js";

/** The errors of one clock. */
export interface VirtualClockOptions {
  /** The drift of its monotonic clock, in parts per million; positive is faster. Default 0. */
  readonly ratePpm?: number | undefined;
  /** The lead of its wall clock, in milliseconds. The wall clock runs at the true rate. Default 0. */
  readonly wallOffsetMs?: number | undefined;
}

/** Thrown when a simulation cannot go on as asked. */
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

/** Clocks start at random below this, so that no test compares instants of two processes. */
const MAX_ZERO_MS = 1_000_000;

/** The two clocks of one machine. Each reading counts as activity. */
interface Clocks {
  /** Local milliseconds in one true millisecond. */
  readonly ratio: number;
  /** The reading of the monotonic clock at a point of true time. */
  localMs(trueMs: number): number;
  wallMicros(): bigint;
  jumpWall(ms: number): void;
}

/** The monotonic clock starts now, at a random whole number of milliseconds. */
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
