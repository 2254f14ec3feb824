import { MIN_GRACE_MS } from "../../tuning/constants.js";

export const TICKS = 10;
export const TICK_MS: number = MIN_GRACE_MS / TICKS;

/**
 * Postpones a time limit until the servers have had a moment to answer. Pass the result to `within`, or to a
 * `Deadline`.
 *
 * That moment is counted in timers, and not read from the clock. A burst of 10,000 calls keeps the event loop
 * busy until their deadlines have passed, and their requests haven't even left by then.
 */
export function afterListening(leftMs: () => number): () => number {
  let ticks = 0;
  return () => (ticks++ < TICKS ? TICK_MS : leftMs());
}
