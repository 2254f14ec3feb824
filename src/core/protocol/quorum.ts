/**
 * Majority quorums (Thomas 1979; Gifford 1979). Mutual exclusion rests on one fact: any two quorums of a
 * membership share a backend, and that backend holds at most one lock per key.
 */

/** The smallest valid quorum for `n` backends: more than half. */
export function majority(n: number): number {
  return Math.floor(n / 2) + 1;
}

/** True if any two groups of `quorum` backends out of `n` overlap. */
export function isQuorum(quorum: number, n: number): boolean {
  return Number.isInteger(quorum) && quorum >= majority(n) && quorum <= n;
}

/** The minimum number of backends that two quorums share. All but one of them may lose data without harm. */
export function overlap(quorum: number, n: number): number {
  return 2 * quorum - n;
}

/**
 * The smallest value that `quorum` of the entries don't exceed, such as the latency of the quickest quorum.
 * It counts instead of sorting: there are few backends, and V8 allocates a kilobyte for each sort.
 */
export function quorumValue(quorum: number, values: readonly number[]): number | undefined {
  let smallest: number | undefined;
  for (const value of values) {
    if (smallest !== undefined && value >= smallest) continue;
    if (isEnough(quorum, values, (other) => other <= value)) smallest = value;
  }
  return smallest;
}

/** True if at least `quorum` of the entries count. There is one entry for each backend. */
export function isEnough<T>(quorum: number, entries: readonly T[], counts: (entry: T) => boolean): boolean {
  let count = 0;
  for (let i = 0; i < entries.length; i++) if (counts(entries[i] as T)) count++;
  return count >= quorum;
}
