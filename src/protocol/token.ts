/**
 * The arithmetic of fencing tokens. A backend mints `max(F + 1, P')`, where F is its counter of the key and
 * P' the client's proposal, clamped into the backend's own view of the time. Equal proposals make backends
 * mint the same number in one round trip; counters make it right when clocks are wrong.
 */

/** Doubles cannot count further: 2^53 + 1 = 2^53, and the same token could be issued twice. */
export const MAX_FENCE: bigint = 2n ** 53n - 2n;

/** Half-width of the window around a backend's clock into which proposals are clamped, in microseconds. */
export function skewMicros(clockSkewMs: number): bigint {
  return BigInt(Math.round(clockSkewMs * 1000));
}

/**
 * The next proposal of a process: a hybrid of wall time in microseconds and a counter, strictly increasing.
 * Undefined when the clock is so far off that it would leave the range in which doubles count.
 */
export function nextProposal(last: bigint, wallMicros: bigint): bigint | undefined {
  const next = wallMicros > last ? wallMicros : last + 1n;
  return next < MAX_FENCE ? next : undefined;
}

/** `proposal`, moved to the nearer end of [now - skew, now + skew] when it lies outside. */
export function clampProposal(proposal: bigint, nowMicros: bigint, skew: bigint): bigint {
  const lowest = nowMicros - skew;
  const highest = nowMicros + skew;
  if (proposal < lowest) return lowest;
  return proposal > highest ? highest : proposal;
}

/** The fence of a new grant, which is also the new counter; undefined when the counter is at its end. */
export function mintFence(counter: bigint, proposal: bigint): bigint | undefined {
  const fence = proposal > counter ? proposal : counter + 1n;
  // It is above the counter in any case: a full one ends here too.
  return fence <= MAX_FENCE ? fence : undefined;
}

export function higherFence(a: bigint, b: bigint): bigint {
  return a > b ? a : b;
}

/** A token that is further ahead of the clock does not tell the time. */
const MAX_AHEAD_MS = 60_000;

/**
 * About when a token was granted, in milliseconds since 1970, as far as the clocks of holder and backends
 * agree. Undefined for a token from the future, which follows a counter that somebody raised by hand.
 */
export function grantedAtMs(token: bigint, wallMs: number): number | undefined {
  const atMs = Number(token / 1000n);
  return atMs <= wallMs + MAX_AHEAD_MS ? Math.min(atMs, wallMs) : undefined;
}
