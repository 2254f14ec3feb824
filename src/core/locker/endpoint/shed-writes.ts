/**
 * Remembers the latest writes that a backend didn't get because it was behind, and sends them once it has
 * caught up.
 *
 * Suppose C pauses for three seconds, and A and B grant a lock just before it resumes. Without this, the lock
 * would stay off C until its first renewal, and a failure of A in that time could cost the lease. A lock that
 * isn't renewed would never reach C.
 */
import { elapsedMs, instant, type System } from "../../protocol/time.js";

export class ShedWrites {
  readonly #system: System;
  readonly #keepMs: number;
  #young: (() => void)[] = [];
  #old: (() => void)[] = [];
  #youngSince = instant(0);

  /** A write is kept for at least `keepMs`. Older ones are dropped, since the backend may never return. */
  constructor(system: System, keepMs: number) {
    this.#system = system;
    this.#keepMs = keepMs;
  }

  get isEmpty(): boolean {
    return this.#young.length === 0;
  }

  add(send: () => void): void {
    const now = this.#system.now();
    if (this.isEmpty || elapsedMs(this.#youngSince, now) >= this.#keepMs)
      [this.#old, this.#young, this.#youngSince] = [this.#young, [], now];
    this.#young.push(send);
  }

  sendAll(): void {
    const due = [...this.#old, ...this.#young];
    [this.#old, this.#young] = [[], []];
    for (const send of due) send();
  }
}
