/**
 * How a guard reads the signal of a callback's lease, without that counting as a read by the callback. A job
 * that has read its signal may have stopped for a shutdown, so another host would repeat it. The symbol is
 * registered, because the guard and the locker may come from different copies of this package.
 */
export const PEEK_SIGNAL: unique symbol = Symbol.for("quorum-lock.peek-signal");
