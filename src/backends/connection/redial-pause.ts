/** The pause between two dials to a server that is down. Without it, every request of every host would dial. */
import type { BackendError } from "../../errors/errors.js";

export interface RedialPauseOptions {
  /** The pause starts at 50 ms, and doubles up to this. */
  readonly maxPauseMs: number;
  /** A request waits for the next dial if that is due within this time. Otherwise it fails like the last dial. */
  readonly maxWaitMs: number;
}

/** For connections that only requests dial. A longer wait would hold up attempts that the other servers can decide. */
export const ON_DEMAND: RedialPauseOptions = { maxPauseMs: 250, maxWaitMs: 100 };

const FIRST_PAUSE_MS = 50;

export class RedialPause {
  readonly #options: RedialPauseOptions;
  readonly #onEnd: () => void;
  #failures = 0;
  #running:
    | { readonly timer: NodeJS.Timeout; readonly endsAt: number; readonly fault: BackendError }
    | undefined;

  constructor(options: RedialPauseOptions, onEnd: () => void) {
    this.#options = options;
    this.#onEnd = onEnd;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** The error for a request that arrives now, unless it may wait for the next dial. */
  get fault(): BackendError | undefined {
    if (this.#running === undefined) return undefined;
    const leftMs = Math.max(1, this.#running.endsAt - performance.now());
    return leftMs > this.#options.maxWaitMs ? this.#running.fault : undefined;
  }

  startAfter(fault: BackendError): void {
    const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** this.#failures++, this.#options.maxPauseMs);
    clearTimeout(this.#running?.timer);
    const timer = setTimeout(() => {
      this.#running = undefined;
      this.#onEnd();
    }, pauseMs);
    this.#running = { timer, endsAt: performance.now() + pauseMs, fault };
  }

  /** Cancels the pause. The next one is short again. */
  reset(): void {
    clearTimeout(this.#running?.timer);
    this.#running = undefined;
    this.#failures = 0;
  }
}
