/** The connection layer reads no clock of its own, so that simulations can run it in virtual time. */
import { mayBeAboutToExit } from "../../core/runtime/process-refs.js";
import { instant, type System } from "../../core/protocol/time.js";
import { realTime } from "../../core/runtime/real-time.js";

export interface Clock extends Pick<System, "now" | "startTimer" | "cancelTimer"> {
  /** Absent in virtual time. */
  readonly mayBeAboutToExit?: () => boolean;
}

/**
 * Lockers share their connections, so these run on the process's clock, and not on the `system` of any one
 * locker.
 */
export const processClock: Clock = {
  now: () => instant(realTime.monotonicMs()),
  startTimer(purpose, delayMs, run) {
    const timer = realTime.setTimeout(run, delayMs);
    return purpose === "watch" ? timer.unref() : timer;
  },
  cancelTimer: (timer) => realTime.clearTimeout(timer as NodeJS.Timeout),
  mayBeAboutToExit,
};

/** A timer that can be restarted, and stopped whether it is running or not. */
export class Alarm {
  readonly #clock: Clock;
  #timer: ReturnType<Clock["startTimer"]> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isSet(): boolean {
    return this.#timer !== undefined;
  }

  set(...[purpose, delayMs, run]: Parameters<Clock["startTimer"]>): void {
    this.clear();
    this.#timer = this.#clock.startTimer(purpose, delayMs, () => {
      this.#timer = undefined;
      run();
    });
  }

  clear(): void {
    if (this.#timer !== undefined) this.#clock.cancelTimer(this.#timer);
    this.#timer = undefined;
  }
}
