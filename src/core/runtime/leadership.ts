/** What a guard needs to know about a leader's lease, so that a stop drops no write in silence. */
export interface Leadership {
  /** The leader function's signal. While the lease is valid, it can only have aborted to request a stop. */
  readonly signal: AbortSignal;
  /** True for a few seconds after that request. */
  mayFinishStep(): boolean;
  /** Reports a guarded call that was rolled back after the signal had aborted. */
  onRollback(error: unknown): void;
}

/**
 * The property of a leader's lease that holds its {@link Leadership}. The symbol is registered, because the
 * guard and the locker may come from different copies of this package.
 */
export const LEADERSHIP: unique symbol = Symbol.for("quorum-lock.leadership");
