/**
 * Tells a server with a backlog from one that is far away. Both are slow to reply, but holding operations back for a
 * larger batch only helps the first, and more connections only help the second.
 */

/** How long a short backlog may hold a batch back. That leaves most of the two seconds for which a vote counts. */
export const MAX_HOLD_MS = 500;
/** A large batch or a busy client can add this much to a reply. */
const NOISE_MS = 50;
const MIN_REPLIES_FOR_DISTANCE = 10;

export class BacklogMeter {
  /** How much slower than the quickest one the last reply was. */
  backlogMs = 0;
  #quickestMs = Infinity;
  #replies = 0;

  replied(tookMs: number): void {
    this.#replies++;
    this.#quickestMs = Math.min(this.#quickestMs, tookMs);
    this.backlogMs = tookMs - this.#quickestMs;
  }

  /** The time of the quickest reply. It is 0 at first, since a few replies from a busy server would pass for distance. */
  get distanceMs(): number {
    return this.#replies < MIN_REPLIES_FOR_DISTANCE ? 0 : this.#quickestMs;
  }

  /** The last reply took longer than the distance to the server explains. */
  get hasBacklog(): boolean {
    return this.backlogMs > this.#quickestMs + NOISE_MS;
  }

  /** That backlog leaves an extension, which can take three round trips, little time to spare. */
  get hasLongBacklog(): boolean {
    return this.backlogMs > this.#quickestMs + MAX_HOLD_MS;
  }
}
