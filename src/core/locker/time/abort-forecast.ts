/**
 * Predicts when a waiting call's signal will abort it, by the age at which other calls were aborted.
 *
 * If more calls arrive than a key can serve, the turn always goes to a call that is about to time out. That
 * does no harm with `waitMs`, which lets an attempt finish. But a signal cuts the attempt short, and on
 * distant servers nobody would get the key. So a call that is within a few round trips of that age steps back
 * to the end of the queue (`wait/waiter.ts`). If the forecast is wrong, the call loses its place once.
 */
import { elapsedMs, type Instant, type System } from "../../protocol/time.js";

/** The highest age at an abort is remembered for this long. */
const MEMORY_MS = 5_000;

export class AbortForecast {
  readonly #system: System;
  #highest: { readonly ageMs: number; readonly at: Instant } | undefined;

  constructor(system: System) {
    this.#system = system;
  }

  onAbort(ageMs: number): void {
    if (ageMs >= (this.ageMs() ?? 0)) this.#highest = { ageMs, at: this.#system.now() };
  }

  /** Undefined unless calls have recently been aborted. */
  ageMs(): number | undefined {
    if (this.#highest === undefined) return undefined;
    const { ageMs, at } = this.#highest;
    return elapsedMs(at, this.#system.now()) < MEMORY_MS ? ageMs : undefined;
  }
}
