/**
 * Monotonic instants, and the interface to a process's clocks, timers and randomness.
 *
 * All nondeterminism goes through {@link System}, so the simulation can run the production code from a seed,
 * as FoundationDB does (Zhou et al., 2021).
 */

/** The longest delay of a timer in Node. A longer one fires at once. */
export const MAX_TIMER_MS = 2_147_483_647;

declare const instantBrand: unique symbol;

/** Milliseconds on the monotonic clock of one process. Meaningless in another process. */
export type Instant = number & { readonly [instantBrand]: true };

/** Converts a reading of the monotonic clock to an instant. */
export function instant(ms: number): Instant {
  return ms as Instant;
}

export function after(from: Instant, ms: number): Instant {
  return (from + ms) as Instant;
}

/** Milliseconds from `from` to `to`; negative when `to` is the earlier one. */
export function elapsedMs(from: Instant, to: Instant): number {
  return to - from;
}

export function earliest(a: Instant, b: Instant): Instant {
  return a < b ? a : b;
}

export function latest(a: Instant, b: Instant): Instant {
  return a > b ? a : b;
}

/** A handle for a timer. It is opaque to everything but the {@link System} that created it. */
export type Timer = object | number;

/**
 * A "work" timer keeps the process alive, because a caller is waiting for it. A "watch" timer doesn't. Nor
 * does a connection, so every wait of a call needs a "work" timer.
 */
export type TimerPurpose = "work" | "watch";

/** Keeps the process alive until each `ref` has had its `unref`. @internal */
export interface Refs {
  ref(): void;
  unref(): void;
  /** True if the process would exit but for these references. */
  areAlone(): boolean;
}

/** One iteration of the event loop, during which requests are collected into batches. @internal */
export interface EventLoop {
  /** Calls `send` once, when the callbacks of this iteration have run. */
  atEnd(send: () => void): void;
  /** Calls `send` once, when the current callback has returned. */
  afterCallback(send: () => void): void;
  /** Sends the waiting batches as soon as the current callback has returned. */
  hurry(): void;
  /** The same, but the first call in a callback sends them at once. For a caller that may block next. */
  sendNow(): void;
}

/** The clocks, timers and random number source of one process. Simulations replace all of them. */
export interface System {
  /**
   * The monotonic clock. It is cheap, but doesn't include time spent in system suspend until the next call to
   * {@link System.nowIncludingSuspend}.
   */
  now(): Instant;
  /**
   * The monotonic clock, including time spent in system suspend. Decisions about a lease must use this, or a
   * laptop that wakes up would still trust a lease that expired during the night. It takes a few microseconds
   * longer than {@link System.now}, and is never behind it.
   */
  nowIncludingSuspend(): Instant;
  /**
   * The wall clock in milliseconds since 1970. It can jump, so the validity of a lease never depends on it.
   */
  wallMs(): number;
  /**
   * Proposes a new fencing token: the wall-clock time in microseconds, strictly increasing within this
   * process.
   */
  propose(): bigint;
  /** Uniform in [0, 1). Used for jitter and other choices, never for owner ids. */
  random(): number;
  /** Returns a new owner id: 128 cryptographically secure random bits, as a string. */
  newOwner(): string;
  /** Replaces the host name and process id, so that a simulated world is the same on every machine. */
  readonly processName?: string;
  /** Runs `run` once after about `delayMs`. */
  startTimer(purpose: TimerPurpose, delayMs: number, run: () => void): Timer;
  /** Cancels a timer. Does nothing if the timer has already fired. */
  cancelTimer(timer: Timer): void;
  /** Absent in virtual time, where each event is an iteration of its own. @internal */
  readonly eventLoop?: EventLoop;
  /** Absent in virtual time, where no process exits by itself. @internal */
  readonly refs?: Refs;
}

/** A reading of a backend's clock, which may be coarse. The exact value lies between the two bounds. */
export interface ClockReading {
  readonly atLeastMs: number;
  readonly atMostMs: number;
}
