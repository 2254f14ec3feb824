/**
 * The property of a leader's lease that holds its function's signal. While that lease is valid, the signal
 * can only have aborted to request a stop. The symbol is registered, because the guard and the locker may
 * come from different copies of this package.
 */
export const LEADER_SIGNAL: unique symbol = Symbol.for("quorum-lock.leader-signal");
