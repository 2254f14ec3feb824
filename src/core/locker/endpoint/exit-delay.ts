/**
 * Keeps the process alive while one backend has requests that no caller is waiting for.
 *
 * A release returns once A and B have replied. If the process then exited, a slower C would keep the lock for
 * a whole TTL, and so would the backends that granted a failed attempt. But C may also hang or be down, so
 * the delay is bounded.
 */
import type { System, Timer } from "../../protocol/time.js";

/**
 * The exit waits at least this long after the last new request or reply. That is as long as a vote may take.
 */
export const EXIT_DELAY_MS = 2_000;
/** Ticks are counted, not read from the clock, so that a blocked process doesn't use up the server's time. */
const TICK_MS = 250;

export class ExitDelay {
  readonly #system: System;
  readonly #isPending: () => boolean;
  /** Undefined once the backend has had its time. */
  #timer: Timer | undefined;
  #waitedMs = 0;
  #hasRef = false;
  #isStopped: boolean;

  constructor(system: System, isPending: () => boolean) {
    this.#system = system;
    this.#isPending = isPending;
    this.#isStopped = system.refs === undefined;
  }

  /**
   * Call this after a new request or a reply. A retry doesn't count, or a dead backend would delay the exit
   * for minutes.
   */
  restart(): void {
    this.#waitedMs = 0;
    if (this.#timer === undefined && !this.#isStopped && this.#isPending()) this.#tickLater();
    this.update();
  }

  /** Call this whenever else `isPending` may have changed. */
  update(): void {
    const needsRef = this.#timer !== undefined && this.#isPending();
    if (needsRef === this.#hasRef) return;

    this.#hasRef = needsRef;
    if (needsRef) this.#system.refs?.ref();
    else this.#system.refs?.unref();
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== undefined) this.#system.cancelTimer(this.#timer);
    this.#timer = undefined;
    this.update();
  }

  #tickLater(): void {
    this.#timer = this.#system.startTimer("watch", TICK_MS, () => {
      this.#timer = undefined;
      this.#waitedMs += TICK_MS;
      // The first tick may come right after the restart.
      if (this.#isPending() && this.#waitedMs <= EXIT_DELAY_MS) this.#tickLater();
      this.update();
    });
  }
}
