/**
 * Decides which acquires a draining locker still serves. A running callback may need further locks, and its
 * calls look like anybody else's. So all calls are served until the leases from before the drain have ended.
 *
 * A callback that starts in that time must be able to finish too. Only such callbacks are tracked with
 * `AsyncLocalStorage`, which slows down every promise in the process from its first use.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { createInterruption, type Interruption } from "../time/interruption.js";
import { CALL_KINDS } from "../../options/call-kinds.js";
import type { ResolvedAcquire } from "../../options/calls.js";

export class Drain {
  readonly #draining: Interruption;
  readonly #closing: Interruption;
  readonly #refusing = createInterruption();
  #lateCallback: AsyncLocalStorage<{ isRunning: boolean }> | undefined;
  /** The leases that have been held since before the drain. Undefined until it starts. */
  #earlier: Set<object> | undefined;

  constructor(draining: Interruption, closing: Interruption) {
    this.#draining = draining;
    this.#closing = closing;
    closing.listen(() => {
      this.#refusing.interrupt();
      this.#lateCallback?.disable();
    });
  }

  start(leases: readonly object[]): void {
    this.#earlier ??= new Set(leases);
    if (this.#earlier.size === 0) this.#refusing.interrupt();
  }

  onLeaseEnded(lease: object): void {
    if (this.#earlier?.delete(lease) === true && this.#earlier.size === 0) this.#refusing.interrupt();
  }

  /** True if the drain has begun, and serves new calls for as long as this lease lasts. */
  isKeptOpenBy(lease: object): boolean {
    return this.#earlier?.has(lease) === true;
  }

  /** Interrupts when the current call must fail with `CLOSED`. */
  closingFor({ callKind }: Pick<ResolvedAcquire, "callKind">): Interruption {
    switch (CALL_KINDS[callKind].servedUntil) {
      case "drain":
        return this.#draining;
      case "drained":
        return this.#lateCallback?.getStore()?.isRunning === true ? this.#closing : this.#refusing;
      case "close":
        return this.#closing;
    }
  }

  runCallback<T>(callback: () => Promise<T>): Promise<T> {
    if (this.#earlier === undefined || this.#closing.interrupted()) return callback();

    // A timer that the callback has started inherits this state, and must not keep taking locks after the
    // callback has ended.
    const state = { isRunning: true };
    this.#lateCallback ??= new AsyncLocalStorage();
    return this.#lateCallback.run(state, callback).finally(() => (state.isRunning = false));
  }
}
