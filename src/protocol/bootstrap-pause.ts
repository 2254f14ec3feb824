/**
 * How long empty servers are left alone, and the heartbeat that lets a lease holder notice them within that time. All
 * durations are in milliseconds.
 */
import { maxAttemptMs } from "./deadlines.js";

/** How often a process that holds a lease checks for backends that it hasn't heard from. */
export function heartbeatIntervalMs(maxValidityMs: number): number {
  return Math.min(500, maxValidityMs / 20);
}

/**
 * How long servers must have been empty before a client bootstraps them, on the local clock.
 *
 * New servers are indistinguishable from servers that have all lost their data under a lease. Without a pause, a
 * new client would bootstrap them at once and get a key that is still held. The pause lets three things happen:
 * - A lease holder notices the loss and reinstalls the membership. That takes up to two heartbeat intervals, two
 *   more for a new connection, and one for the round trips.
 * - Every attempt that began before the loss finishes.
 * - The wall clocks of all clients pass the tokens that were issued before the loss.
 */
export function bootstrapPauseMs(
  { maxValidityMs, clockSkewMs }: { readonly maxValidityMs: number; readonly clockSkewMs: number },
  driftPpm: number,
): number {
  const rho = driftPpm / 1e6;
  const longest = Math.max(5 * heartbeatIntervalMs(maxValidityMs), maxAttemptMs(maxValidityMs), clockSkewMs);
  return Math.ceil((longest * (1 + rho)) / (1 - rho)) + 1;
}

/** The part of the bootstrap pause that is meant for a lease holder's new connection. */
export function reconnectAllowanceMs(maxValidityMs: number): number {
  return 2 * heartbeatIntervalMs(maxValidityMs);
}
