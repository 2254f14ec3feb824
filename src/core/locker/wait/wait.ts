/** How much of a call's `waitMs` is left. A call has one `Wait`, however many locks it takes. */
import { elapsedMs, type Instant, type System } from "../../protocol/time.js";

export class Wait {
  /** The length of the whole wait. 0 for a call that doesn't wait, but not for one whose time is up. */
  readonly limitMs: number;
  /** The wait of the whole call. That is this one, unless it came from {@link Wait.forStep}. */
  readonly ofCall: Wait;
  /** How many attempts the call has lost, in all of its steps. Only kept on {@link Wait.ofCall}. */
  lostAttempts = 0;
  readonly #system: System;
  readonly startedAt: Instant;

  constructor(system: System, limitMs: number, ofCall?: Wait) {
    this.#system = system;
    this.limitMs = limitMs;
    this.ofCall = ofCall ?? this;
    // With the cheap clock, a suspend before the call would count as waiting.
    this.startedAt = system.nowIncludingSuspend();
  }

  waitedMs(at: Instant = this.#system.nowIncludingSuspend()): number {
    return elapsedMs(this.startedAt, at);
  }

  /** In whole milliseconds, rounded up. So it is only 0 once the wait is over. */
  leftMs(at?: Instant): number {
    return Math.max(0, Math.ceil(this.limitMs - this.waitedMs(at)));
  }

  /** A separate wait for one step of the call, such as a semaphore's try of one permit. */
  forStep(limitMs: number): Wait {
    return new Wait(this.#system, limitMs, this.ofCall);
  }
}
