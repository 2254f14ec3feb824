/** Tells a waiter whether one holder is keeping the key, or the key keeps changing hands. */
import { isEnough } from "../../protocol/quorum.js";
import type { Tally } from "../../protocol/tally.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";

const NO_LOCK = -1;

export class HolderAge {
  /** By backend: the lock that it reported last, and when it first did. */
  readonly #locks = new Map<number, { readonly fence: bigint; readonly since: Instant }>();

  /** Records a lost attempt. Returns how long the locks that refused it have been in place, at least. */
  observe({ votes, quorum }: Tally, now: Instant): number {
    const agesMs = votes.map((vote, index) => {
      if (vote?.kind !== "held") return NO_LOCK;
      const { holderFence: fence } = vote;
      if (fence === undefined) return 0;

      const known = this.#locks.get(index);
      if (known?.fence === fence) return elapsedMs(known.since, now);
      this.#locks.set(index, { fence, since: now });
      return 0;
    });

    // Other waiters' attempts come and go on a backend that the holder lacks, so only the oldest quorum
    // counts.
    const oldestFirst = agesMs.filter((ageMs) => ageMs !== NO_LOCK).sort((a, b) => b - a);
    const isAgeOfQuorum = (ageMs: number): boolean => isEnough(quorum, agesMs, (each) => each >= ageMs);
    return oldestFirst.find(isAgeOfQuorum) ?? oldestFirst.at(-1) ?? 0;
  }
}
