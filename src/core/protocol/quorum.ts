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
 * What a grant or an extension needs: a quorum of the members, and a majority of the client's own list. If
 * the list equals the membership, the first implies the second.
 *
 * Suppose two clients list A, B and C. After a data loss, one takes A for the only member, and the other
 * takes B and C for a quorum. Their quorums don't overlap. But whichever client is wrong, two majorities of
 * one list share a server.
 */
export interface QuorumRule {
  readonly quorum: number;
  readonly listMajority: number;
  /** For each listed backend, whether it only counts towards the majority of the list. */
  readonly isSpare: readonly boolean[];
}

/** The rule for a list of `n` backends that are all members. */
export function withoutSpares(n: number, quorum: number): QuorumRule {
  return { quorum, listMajority: majority(n), isSpare: Array.from({ length: n }, () => false) };
}

/**
 * True if the backends that count are enough for a lock. `listed` has one entry for each backend in the list.
 */
export function isEnough<T>(rule: QuorumRule, listed: readonly T[], counts: (entry: T) => boolean): boolean {
  let members = 0;
  let spares = 0;
  for (let i = 0; i < listed.length; i++) {
    if (!counts(listed[i] as T)) continue;
    if (rule.isSpare[i] === true) spares++;
    else members++;
  }
  return members >= rule.quorum && members + spares >= rule.listMajority;
}

/** The same rule without the majority of the list, for questions that the members decide alone. */
export function membersOnly(rule: QuorumRule): QuorumRule {
  return { ...rule, listMajority: 0 };
}

/** The fewest backends that can be enough for a lock. */
export function backendsNeeded({ quorum, listMajority }: QuorumRule): number {
  return Math.max(quorum, listMajority);
}
