/**
 * The one timer with which a locker contacts its backends between scheduled runs. It ticks at least every 30
 * seconds. By default every tick is a poll. With a `pollIntervalMs` above that, the ticks in between let the
 * backends sleep.
 */
import { checkInteger } from "../../core/errors/validate.js";
import type { LockerCore } from "../../core/locker/core.js";
import type { Timer } from "../../core/protocol/time.js";

export const FREQUENT_POLL_MS = 30_000;
export const DEFAULT_POLL_MS = 10_000;
const POLL_BOUNDS_MS = { min: 1_000, max: 86_400_000 };

/** Infinity if polling is off. Throws `INVALID_OPTION`. */
export function resolvePollInterval(pollIntervalMs: number): number {
  if (pollIntervalMs === 0) return Infinity;
  return checkInteger("pollIntervalMs", pollIntervalMs, POLL_BOUNDS_MS, ", or 0 to turn polling off");
}

export interface PollWork {
  readonly intervalMs: number;
  readonly poll: () => void;
  /** Looks after the jobs that can't wait for the next poll. Returns whether there are any. */
  readonly betweenPolls: () => boolean;
}

export class JobPoll {
  readonly #core: LockerCore;
  readonly #work: PollWork;
  #timer: Timer;

  constructor(core: LockerCore, work: PollWork) {
    this.#core = core;
    this.#work = work;
    this.#timer = this.#tickBefore(work.intervalMs);
  }

  stop(): void {
    this.#core.system.cancelTimer(this.#timer);
  }

  #tickBefore(pollInMs: number): Timer {
    const delayMs = Math.min(pollInMs, FREQUENT_POLL_MS);
    return this.#core.system.startTimer("watch", delayMs, () => this.#tick(pollInMs - delayMs));
  }

  #tick(pollInMs: number): void {
    const { endpoints } = this.#core;
    const isDue = pollInMs === 0;
    this.#timer = this.#tickBefore(isDue ? this.#work.intervalMs : pollInMs);
    if (isDue) return this.#work.poll();

    // Aurora Serverless, for one, doesn't pause while a connection is open.
    if (!this.#work.betweenPolls()) for (const endpoint of endpoints) endpoint.disconnectIfIdle();
  }
}
