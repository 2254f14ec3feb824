/**
 * Spreads the concurrent callers of one locker over the permits of a semaphore. Without it, 50 callers would all try
 * the same permit first, and the last of them would be rejected while most permits are free.
 */
import { createInterruption, type Interruption } from "../locker/time/interruption.js";

/** By semaphore. An entry exists only while a caller is searching, so dynamic names do not pile up. */
export type PermitSearches = Map<string, PermitSearch>;

export class PermitSearch {
  #callers = 0;
  #triesEnded = 0;
  /** The permits that a caller is trying right now. */
  readonly #inFlight = new Map<number, Promise<unknown>>();
  /** For each permit, the value of `#triesEnded` after its latest try. */
  readonly #lastTry = new Map<number, number>();

  /** Runs one caller's search. `isTaken` is true for a permit that has been tried since that search began. */
  static async join<T>(
    searches: PermitSearches,
    name: string,
    run: (search: PermitSearch, isTaken: (permit: number) => boolean) => Promise<T>,
  ): Promise<T> {
    const search = searches.get(name) ?? new PermitSearch();
    searches.set(name, search);
    search.#callers++;
    const since = search.#triesEnded;
    try {
      return await run(
        search,
        (permit) => search.#inFlight.has(permit) || (search.#lastTry.get(permit) ?? 0) > since,
      );
    } finally {
      if (--search.#callers === 0) searches.delete(name);
    }
  }

  get hasOtherCallers(): boolean {
    return this.#callers > 1;
  }

  /** Keeps other callers away from the permit until `attempt` has settled. */
  async track<T>(permit: number, attempt: Promise<T>): Promise<T> {
    this.#inFlight.set(permit, attempt);
    try {
      return await attempt;
    } finally {
      this.#inFlight.delete(permit);
      this.#lastTry.set(permit, ++this.#triesEnded);
    }
  }

  /** Fires when the tries that are in flight now have settled. Undefined if there are none. */
  currentTriesEnded(): Interruption | undefined {
    if (this.#inFlight.size === 0) return undefined;
    const ended = createInterruption();
    void Promise.allSettled(this.#inFlight.values()).then(() => ended.interrupt());
    return ended;
  }
}
