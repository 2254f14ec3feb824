/**
 * The arithmetic of fencing tokens (Kleppmann, "How to do distributed locking", 2016).
 *
 * A fence is one backend's number for a lock. The lease's token is the highest fence of its quorum, and that
 * quorum stores it before the attempt wins, so that the next token is higher (`tally.ts`).
 *
 * A backend grants the fence `max(counter + 1, proposal)`. The proposal is the client's hybrid time, a wall
 * clock in microseconds that never repeats (after Kulkarni et al., "Logical Physical Clocks", 2014). It has
 * two purposes. All backends usually grant the same fence, so an acquire takes one round trip. And if the
 * backends lose their counters, new tokens are still higher than old ones. The counters keep tokens
 * increasing when clocks are wrong.
 */
import type { ClockReading } from "./time.js";

/**
 * Lua counts in doubles, where 2^53 + 1 equals 2^53. Beyond this limit the same token could be issued twice.
 */
export const MAX_FENCE: bigint = 2n ** 53n - 2n;

const MAX_TOKEN = Number(MAX_FENCE);
const DECIMAL = /^(?:0|[1-9]\d*)$/;

/**
 * A token as users see it, from any form in which a database driver returns one. Undefined unless it is a
 * whole number from 0 to {@link MAX_FENCE}. Converting a larger value may round it, but never to below that
 * limit.
 */
export function tokenIn(value: unknown): number | undefined {
  const isConvertible = typeof value === "bigint" || (typeof value === "string" && DECIMAL.test(value));
  const token = isConvertible ? Number(value) : value;
  return typeof token === "number" && Number.isInteger(token) && token >= 0 && token <= MAX_TOKEN
    ? token
    : undefined;
}

/** Half-width of the window around a backend's clock into which proposals are clamped, in microseconds. */
export function skewMicros(clockSkewMs: number): bigint {
  return BigInt(Math.round(clockSkewMs * 1000));
}

/**
 * A process's next proposal: its wall time in microseconds, or one more than the last proposal if that is
 * higher. Undefined if the clock is so far ahead that the proposal would reach {@link MAX_FENCE}.
 */
export function nextProposal(last: bigint, wallMicros: bigint): bigint | undefined {
  const next = wallMicros > last ? wallMicros : last + 1n;
  return next < MAX_FENCE ? next : undefined;
}

/**
 * Clamps a proposal to [now - skew, now + skew] on the backend's clock.
 *
 * A guard at the protected resource rejects any token below the highest one that it has seen. Suppose one
 * client's clock is a year ahead. Its token would raise that mark by a year, and once the backends lost or
 * purged their counters, the guards would reject every other client.
 */
export function clampProposal(proposal: bigint, nowMicros: bigint, skew: bigint): bigint {
  const lowest = nowMicros - skew;
  const highest = nowMicros + skew;
  if (proposal < lowest) return lowest;
  return proposal > highest ? highest : proposal;
}

/**
 * {@link clampProposal} for a store whose wall clock may be coarse, or missing. A proposal stands if any time
 * within the reading would allow it. memcached's clock lags by up to two seconds, so it would otherwise lower
 * correct proposals, and most locks would need a raise.
 */
export function clampToClock(proposal: bigint, wall: ClockReading | undefined, skew: bigint): bigint {
  if (wall === undefined) return proposal;
  const micros = (ms: number): bigint => BigInt(Math.round(ms * 1000));
  const [lowest, highest] = [micros(wall.atLeastMs) - skew, micros(wall.atMostMs) + skew];
  return higherFence(lowest, proposal > highest ? highest : proposal);
}

/**
 * The fence of a new grant, which is also the new counter. Undefined if it would exceed {@link MAX_FENCE}.
 */
export function mintFence(counter: bigint, proposal: bigint): bigint | undefined {
  const fence = proposal > counter ? proposal : counter + 1n;
  return fence <= MAX_FENCE ? fence : undefined;
}

export function higherFence(a: bigint, b: bigint): bigint {
  return a > b ? a : b;
}

/**
 * How long the wall clock needs to reach a counter, in milliseconds. A counter's retention starts no earlier
 * than that.
 *
 * Suppose an operator raises a counter a year ahead, above the tokens of a previous system. If it expired an
 * hour later, the next token would follow the clock again, and the guards would reject every holder for a
 * year.
 */
export function aheadOfClockMs(counter: bigint, wallMs: number): number {
  return Math.max(0, Number(counter) / 1000 - wallMs);
}

/** A token that is further ahead of the clock than this says nothing about when it was granted. */
const MAX_AHEAD_MS = 60_000;

/**
 * Roughly when a token was granted, in milliseconds since 1970. Undefined for a token from the future, which
 * follows a counter that an operator has raised.
 */
export function grantedAtMs(token: bigint, wallMs: number): number | undefined {
  const atMs = Number(token / 1000n);
  return atMs <= wallMs + MAX_AHEAD_MS ? Math.min(atMs, wallMs) : undefined;
}
