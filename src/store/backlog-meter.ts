/**
 * Tells a server with a backlog from one that is far away. Both are slow to reply, but holding operations back for a
 * larger batch only helps the first.
 */

/** A batch that has been held back for this long waits no longer. That leaves most of the two seconds for which a vote counts. */
export const MAX_HOLD_MS = 500;
/** A large batch or a busy client can add this much to a reply. */
const NOISE_MS = 50;

export class BacklogMeter {
  /** The last reply took longer than the distance to the server explains. */
  hasBacklog = false;
  /** That backlog leaves an extension, which can take three round trips, little time to spare. */
  hasLongBacklog = false;
  #quickestMs = Infinity;

  replied(tookMs: number): void {
    this.#quickestMs = Math.min(this.#quickestMs, tookMs);
    this.hasBacklog = tookMs > 2 * this.#quickestMs + NOISE_MS;
    this.hasLongBacklog = tookMs > 2 * this.#quickestMs + MAX_HOLD_MS;
  }
}
