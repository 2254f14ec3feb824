/**
 * Answers "is it locked?" from the records of one key. It is a quorum read: a valid lease is on a quorum of
 * the servers, so any other quorum includes a server that either has its lock, or is quarantined for having
 * lost it.
 */
import { keyStatus, type KeySighting } from "./key-status.js";
import { isEnough } from "./quorum.js";

interface FoundHolder {
  readonly owner: string;
  /** See `KeyStatus.token`. */
  readonly token: bigint | undefined;
  /**
   * The token, or else the fence of one of the owner's locks. Both follow the clock at the time of the grant.
   */
  readonly fence: bigint;
  readonly remainingMs: number;
}

/**
 * - "held": one owner has the lock on a quorum.
 * - "presumed": a quorum has replied, and whether these owners have a quorum depends on the other servers.
 * - "free": a quorum has replied, and no owner can have a quorum. Failed attempts may have left locks behind.
 * - "unknown": too few servers have replied that can vouch for their records.
 */
export type LockVerdict =
  | { readonly kind: "held"; readonly holder: FoundHolder }
  | { readonly kind: "presumed"; readonly holders: readonly FoundHolder[] }
  | { readonly kind: "free" }
  | { readonly kind: "unknown" };

/** The arguments are those of {@link keyStatus}. A backend that hasn't replied yet counts as a fault. */
export function lockVerdict(seen: readonly KeySighting[], quorum: number): LockVerdict {
  const { state, roles, token, remainingMs } = keyStatus(seen, quorum);
  const locks = seen
    .filter((_, i) => roles[i] === "holder" || roles[i] === "possible-holder")
    .filter((each) => each.kind === "locked");
  const holders = locks
    .filter((lock, i) => locks.findIndex(({ owner }) => owner === lock.owner) === i)
    .map((lock) => ({ owner: lock.owner, token, fence: token ?? lock.fence, remainingMs: lock.remainingMs }));

  const [holder] = holders;
  if (state === "held" && holder !== undefined && remainingMs !== undefined)
    return { kind: "held", holder: { ...holder, remainingMs } };

  // Suppose a lease is on A and B, and A restarts empty. If A counted, it would form a quorum with C that has
  // no lock.
  const isReliable = (each: KeySighting): boolean => each.kind !== "fault" && !each.doubtful;
  if (!isEnough(quorum, seen, isReliable)) return { kind: "unknown" };

  // Suppose only A has a lock, and C is down. That may be an orphan, or a lease that A and C have granted. In
  // both cases, nobody else can get the key.
  return holder === undefined ? { kind: "free" } : { kind: "presumed", holders };
}
