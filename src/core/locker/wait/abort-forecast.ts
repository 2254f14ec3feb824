/**
 * Predicts when a waiting call's signal will abort it, by the age at which other calls for its key were
 * aborted.
 *
 * If more calls arrive than a key can serve, the turn always goes to a call that is about to time out. That
 * does no harm with `waitMs`, which lets an attempt finish. But a signal cuts the attempt short, and on
 * distant servers nobody would get the key. So a call that is within a few round trips of that age steps back
 * to the end of the queue (`wait/waiter.ts`). If the forecast is wrong, the call loses its place once.
 */
import { elapsedMs, type Instant, type System } from "../../protocol/time.js";
import { ABORT_MEMORY_MS } from "../../tuning/constants.js";

export class AbortForecast {
  readonly #system: System;
  /** By key, with the oldest entry first. */
  readonly #highest = new Map<string, { readonly ageMs: number; readonly at: Instant }>();

  constructor(system: System) {
    this.#system = system;
  }

  onAbort(key: string, ageMs: number): void {
    if (ageMs < (this.ageMs(key) ?? 0)) return;
    this.#highest.delete(key);
    this.#highest.set(key, { ageMs, at: this.#system.now() });

    for (const oldest of this.#highest.keys()) {
      if (this.ageMs(oldest) !== undefined) break;
      this.#highest.delete(oldest);
    }
  }

  /** Undefined unless calls for the key have recently been aborted. */
  ageMs(key: string): number | undefined {
    const highest = this.#highest.get(key);
    return highest && elapsedMs(highest.at, this.#system.now()) < ABORT_MEMORY_MS ? highest.ageMs : undefined;
  }
}
