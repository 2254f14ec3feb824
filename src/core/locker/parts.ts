/**
 * The parts of a locker that exist before its backends are opened. A file names those that it uses, so its
 * imports show what it may touch. `core.ts` lists the others.
 */
import type { ResolvedOptions } from "../options/locker.js";
import type { System } from "../protocol/time.js";
import type { ClockBounds } from "../protocol/validity.js";
import type { Reporter } from "./report/reporter.js";
import type { Drain } from "./drain.js";
import type { InterruptionSource } from "./time/interruption.js";

/** Clocks, timers and randomness. */
export interface WithSystem {
  readonly system: System;
}

/** The options, and the limits that follow from them. */
export interface WithSettings {
  readonly resolved: ResolvedOptions;
  readonly quorum: number;
  readonly clockBounds: ClockBounds;
  /**
   * The longest time that an attempt may take from its first request to its win, unless `lateVoteMs` is
   * longer.
   */
  readonly maxAttemptMs: number;
  /** See `protocol/deadlines.ts`. */
  readonly lateVoteMs: (ttlMs: number, isRenewed: boolean) => number;
  /** See `protocol/deadlines.ts`. */
  readonly timeLimitMs: (ttlMs: number) => number;
  /** For how long a try repeats attempts that bring no clear answer. */
  readonly tryMs: number;
}

export interface WithReporter {
  readonly reporter: Reporter;
  /** True if a person is probably watching this process. */
  readonly isOnTerminal: boolean;
}

export interface WithLifecycle {
  readonly closing: InterruptionSource;
  /** Fires when the locker stops starting runs and leaders, which is before `closing` or at the same time. */
  readonly draining: InterruptionSource;
  readonly drain: Drain;
}
