/**
 * How long a lease is valid, and how long a quarantine lasts. Both allow for clock drift, as the leases of
 * Gray and Cheriton (1989) do. Only the rates of the clocks matter here, not the times that they show.
 *
 * Validity counts from just before the first request was sent. Suppose it counted from the reply, and the
 * reply was delayed by five seconds. The backends' locks would expire five seconds before the client stopped
 * trusting them.
 */
import { after, type Instant } from "./time.js";

/** What limits the validity of a lease under one membership. */
export interface ClockBounds {
  /** The largest drift of any clock from true time, to either side, in parts per million. */
  readonly driftPpm: number;
  /** How early a lock may expire on its backend's clock, in milliseconds. The worst value of all backends. */
  readonly earlyByMs: number;
  /** The resolution of the local clock in milliseconds. */
  readonly grainMs: number;
  /** See {@link trustedTtlMs}. */
  readonly maxValidityMs: number;
}

const MILLION = 1e6;
/** A lease counts as lost this long before it expires, because timers can fire late. */
const LOSS_MARGIN_MS = 25;

/**
 * The part of a lock's TTL that a lease may rely on. The backends store the whole TTL, but a quarantine only
 * outlasts `maxValidityMs`.
 *
 * Suppose a holder trusted all of a one-hour TTL, and was then cut off. A and B restart empty, serve their
 * quarantines of half a minute, and grant the key to a second client, while the first lease has almost an
 * hour left.
 */
export function trustedTtlMs(ttlMs: number, { maxValidityMs }: Pick<ClockBounds, "maxValidityMs">): number {
  return Math.min(ttlMs, maxValidityMs);
}

/**
 * The validity of a lease on the local clock: `(ttl - earlyBy) * (1 - rho) / (1 + rho) - grain`, and never
 * negative. `ttl` is the {@link trustedTtlMs}.
 *
 * A backend whose clock runs fast by rho expires the lock after `(ttl - earlyBy) / (1 + rho)` of real time. A
 * local clock that runs slow by rho advances by `(1 - rho)` times that.
 */
export function validityMs(ttlMs: number, bounds: ClockBounds): number {
  const rho = bounds.driftPpm / MILLION;
  const ms = ((trustedTtlMs(ttlMs, bounds) - bounds.earlyByMs) * (1 - rho)) / (1 + rho) - bounds.grainMs;
  return ms > 0 ? ms : 0;
}

/** When a lease that expires at `validUntil` is reported as lost. `wholeMs` is its full validity. */
export function lossInstant(validUntil: Instant, wholeMs: number): Instant {
  return after(validUntil, -Math.min(LOSS_MARGIN_MS, wholeMs / 10));
}

/** The shortest TTL with a validity of `forMs`: the inverse of {@link validityMs}, up to `maxValidityMs`. */
export function ttlMsFor(forMs: number, bounds: ClockBounds): number {
  const rho = bounds.driftPpm / MILLION;
  return Math.ceil(((forMs + bounds.grainMs) * (1 + rho)) / (1 - rho) + bounds.earlyByMs);
}

/** The settings that determine the length of a quarantine. */
export interface QuarantineBounds {
  /** No lease under this membership is valid for longer than this, whatever the TTL of its lock. */
  readonly maxValidityMs: number;
  /** The largest difference between any two wall clocks of the deployment. */
  readonly clockSkewMs: number;
  /** As in {@link ClockBounds}. */
  readonly driftPpm: number;
  /** How late a lock may expire on the backend's clock, in milliseconds. */
  readonly lateByMs: number;
}

/**
 * How long a backend that may have lost its data must not vote, on its own clock.
 *
 * It covers the longest lease that it may have granted, stretched by the drift of both clocks and by their
 * resolution. Two clock skews are added for the lost counters. An old token may have come from a clock that
 * is ahead, and the next proposal from a clock that is behind, and the new token must still be the higher
 * one.
 */
export function quarantineMs(bounds: QuarantineBounds): number {
  const rho = bounds.driftPpm / MILLION;
  const resolutionMs = bounds.lateByMs + 2;
  return Math.ceil((bounds.maxValidityMs * (1 + rho)) / (1 - rho) + 2 * bounds.clockSkewMs + resolutionMs);
}
