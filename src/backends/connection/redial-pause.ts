/**
 * The pause between two dials to a server that is down. Without it, every request of every host would dial.
 */
import type { BackendError } from "../../core/errors/errors.js";
import { Alarm, type Clock } from "./clock.js";

export interface RedialPauseOptions {
  /** The pause starts at 50 ms, and doubles up to this. */
  readonly maxPauseMs: number;
  /**
   * A request waits for the next dial if that is due within this time. Otherwise it fails like the last dial.
   */
  readonly maxWaitMs: number;
}

/**
 * For connections that only requests dial. A longer wait would hold up attempts that the other servers can
 * decide.
 */
export const ON_DEMAND: RedialPauseOptions = { maxPauseMs: 250, maxWaitMs: 100 };

const FIRST_PAUSE_MS = 50;

export class RedialPause {
  readonly #options: RedialPauseOptions;
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  readonly #onEnd: () => void;
  #failures = 0;
  #running: { readonly endsAt: number; readonly fault: BackendError } | undefined;

  constructor(clock: Clock, options: RedialPauseOptions, onEnd: () => void) {
    this.#clock = clock;
    this.#alarm = new Alarm(clock);
    this.#options = options;
    this.#onEnd = onEnd;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** The error for a request that arrives now, unless it may wait for the next dial. */
  get fault(): BackendError | undefined {
    if (this.#running === undefined) return undefined;
    const leftMs = Math.max(1, this.#running.endsAt - this.#clock.now());
    return leftMs > this.#options.maxWaitMs ? this.#running.fault : undefined;
  }

  startAfter(fault: BackendError): void {
    const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** this.#failures++, this.#options.maxPauseMs);
    this.#alarm.set("watch", pauseMs, () => {
      this.#running = undefined;
      this.#onEnd();
    });
    this.#running = { endsAt: this.#clock.now() + pauseMs, fault };
  }

  /** Cancels the pause. The next one is short again. */
  reset(): void {
    this.#alarm.clear();
    this.#running = undefined;
    this.#failures = 0;
  }
}
