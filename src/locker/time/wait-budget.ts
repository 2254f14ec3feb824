/**
 * How much of a call's `waitMs` is left. A call has one `Wait`, however many locks and tries it takes. Two rules apply:
 *
 * - The bootstrap pause doesn't count. Otherwise a first lock with a short `waitMs` would always fail.
 * - A default wait outlasts one quarantine. With the default settings, a restart of the only Redis pauses locking for 32
 *   seconds, and a call waits for 20. So a call that didn't choose its wait gets the length of one quarantine on top.
 *
 * Because of both, time may be left after sleeping for `leftMs()`.
 */
import type { ResolvedAcquire } from "../../options/calls.js";
import { defaultWaitMs, LIMITS } from "../../options/limits.js";
import type { Instant, System } from "../../protocol/time.js";
import type { Deployment } from "../../store/backend.js";
import type { Interruption } from "./interruption.js";

/** The time between two instants, without the bootstrap pause. */
type CountedMs = (since: Instant, until: Instant) => number;

/** Starts the waits of one locker, and holds what they share. */
export class Waits {
  readonly system: System;
  readonly countedMs: CountedMs;
  /**
   * When an attempt was last lost to a quarantine. That blocks every key, so it also extends the waits of calls that make
   * no attempts of their own, because they are queued behind others.
   */
  quarantinedAt: number = Number.NEGATIVE_INFINITY;
  readonly #deployment: Deployment;

  constructor(system: System, deployment: Deployment, countedMs: CountedMs) {
    this.system = system;
    this.countedMs = countedMs;
    this.#deployment = deployment;
  }

  /** Starts the wait of a call. With the cheap clock, a suspend before the call would count as waiting. */
  start({ waitMs, ttlMs }: ResolvedAcquire, at: Instant = this.system.nowIncludingSuspend()): Wait {
    if (waitMs !== undefined) return this.startFixed(waitMs, at);
    const { maxValidityMs, quarantineMs } = this.#deployment;
    const usualMs = defaultWaitMs(ttlMs, maxValidityMs);
    return new Wait(this, at, usualMs, Math.min(usualMs + quarantineMs, LIMITS.maxWaitMs));
  }

  /** Starts a wait that no quarantine extends. */
  startFixed(waitMs: number, at: Instant = this.system.nowIncludingSuspend()): Wait {
    return new Wait(this, at, waitMs, waitMs);
  }
}

export class Wait {
  readonly #waits: Waits;
  readonly #startedAt: Instant;
  readonly #usualMs: number;
  readonly #extendedMs: number;
  #excludedMs = 0;

  constructor(waits: Waits, startedAt: Instant, usualMs: number, extendedMs: number) {
    this.#waits = waits;
    this.#startedAt = startedAt;
    this.#usualMs = usualMs;
    this.#extendedMs = extendedMs;
  }

  /** The length of the whole wait. 0 for a call that doesn't wait, but not for one whose time is up. */
  get limitMs(): number {
    return this.#waits.quarantinedAt < this.#startedAt ? this.#usualMs : this.#extendedMs;
  }

  waitedMs(at: Instant = this.#waits.system.nowIncludingSuspend()): number {
    return this.#waits.countedMs(this.#startedAt, at) - this.#excludedMs;
  }

  leftMs(at?: Instant): number {
    return Math.max(0, this.limitMs - this.waitedMs(at));
  }

  /** Repeats `step`, which waits for at most the time that it is given, until it is done or no time is left. */
  async until(step: (leftMs: number) => Promise<boolean>, interruption: Interruption): Promise<boolean> {
    while (!(await step(this.leftMs()))) if (interruption.interrupted() || this.leftMs() < 1) return false;
    return true;
  }

  /** Awaits a step whose time doesn't count. */
  async excluding<T>(step: Promise<T>): Promise<T> {
    const beforeMs = this.waitedMs();
    const result = await step;
    this.#excludedMs += this.waitedMs() - beforeMs;
    return result;
  }
}
