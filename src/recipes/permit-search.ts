/**
 * What the concurrent callers of one locker know about the permits of a semaphore. Without it, 50 callers would all try
 * the same permit first, and the last of them would be rejected while most permits are free.
 */
import type { Instant } from "../protocol/time.js";

/** By semaphore. An entry exists only while it has callers, so dynamic names do not pile up. */
export type PermitSearches = Map<string, PermitSearch>;

export class PermitSearch {
  /** The number of callers that have found no free permit, and are queuing. */
  waiters = 0;
  #callers = 0;
  /** The permits that a caller is trying right now. */
  readonly #inFlight = new Map<number, Promise<unknown>>();
  readonly #lastSeenHeld = new Map<number, Instant>();

  /** Runs one call. */
  static async join<T>(
    searches: PermitSearches,
    name: string,
    run: (search: PermitSearch) => Promise<T>,
  ): Promise<T> {
    const search = searches.get(name) ?? new PermitSearch();
    searches.set(name, search);
    search.#callers++;
    try {
      return await run(search);
    } finally {
      if (--search.#callers === 0) searches.delete(name);
    }
  }

  sawHeld(permit: number, now: Instant): void {
    this.#lastSeenHeld.set(permit, now);
  }

  wasSeenHeld(permit: number, since: Instant): boolean {
    return (this.#lastSeenHeld.get(permit) ?? -Infinity) >= since;
  }

  isBeingTried(permit: number): boolean {
    return this.#inFlight.has(permit);
  }

  /** Keeps other callers away from the permit until `attempt` has settled. */
  async track<T>(permit: number, attempt: Promise<T>): Promise<T> {
    this.#inFlight.set(permit, attempt);
    try {
      return await attempt;
    } finally {
      if (this.#inFlight.get(permit) === attempt) this.#inFlight.delete(permit);
    }
  }

  /** Resolves when the tries that are in flight now have settled. */
  currentTriesEnded(): Promise<unknown> {
    return Promise.allSettled(this.#inFlight.values());
  }
}
