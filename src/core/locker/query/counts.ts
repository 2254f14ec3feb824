/** The two conditions of a `QuorumRule` in numbers, for errors, warnings and `check`. */

export interface Counts {
  /** The members that are voting. */
  readonly votes: number;
  /** The number of members, including any that aren't listed. */
  readonly size: number;
  readonly quorum: number;
  /** The listed backends that could store a lock now, members or not. */
  readonly ready: number;
  readonly listed: number;
  readonly listMajority: number;
}

/** How many more backends can fail. Negative if no lock can be granted. */
export function marginOf({ votes, quorum, ready, listMajority }: Counts): number {
  return Math.min(votes - quorum, ready - listMajority);
}

/**
 * Such as "1 of 3 voting, 2 needed". The list is only mentioned if a quorum isn't a majority of it anyway.
 */
export function countsText({ votes, size, quorum, ready, listed, listMajority }: Counts): string {
  const members = `${votes} of ${size} voting, ${quorum} needed`;
  if (listMajority <= quorum) return members;
  return `${members}; ${ready} of ${listed} listed backends ready, a majority of ${listMajority} needed`;
}
