/**
 * Summarizes the records of one key on all backends, for `inspect` and `list`. No decision about a lease uses
 * it. It is a plain quorum read (Gifford 1979), and writes nothing back.
 */
import { isWriter } from "./owner.js";
import { higherFence } from "./token.js";

/**
 * What one backend reported. `doubtful`: the backend is blank or quarantined, so it may have lost a lock that
 * is in use.
 */
export type KeySighting =
  | {
      readonly kind: "locked";
      readonly owner: string;
      readonly fence: bigint;
      readonly counter: bigint;
      readonly remainingMs: number;
      readonly doubtful: boolean;
    }
  | { readonly kind: "free"; readonly counter: bigint; readonly doubtful: boolean }
  | { readonly kind: "fault" };

/**
 * The state of a key.
 * - "held": one owner has the lock on a quorum.
 * - "contended": two or more owners have locks, and none of them can have a quorum.
 * - "orphan": one owner has locks, but can't have a quorum. The locks are left over from a failed attempt or
 *   a lost lease.
 * - "free": no backend reports a lock, and too few are unreachable or quarantined for anyone to have a
 *   quorum.
 * - "unknown": an owner may have a quorum, depending on the state of unreachable or quarantined backends.
 */
export type KeyState = "held" | "contended" | "orphan" | "free" | "unknown";

/**
 * The role of the lock on one backend.
 * - "holder": its owner has a quorum.
 * - "possible-holder": its owner may have a quorum, and the key's state is "unknown".
 * - "rival": its owner is one of several competing for a "contended" key.
 * - "orphan": its owner can't have a quorum.
 */
export type LockRole = "holder" | "possible-holder" | "rival" | "orphan";

export interface KeyStatus {
  readonly state: KeyState;
  /** The owner of a "held" or "orphan" key; undefined in other states. */
  readonly owner: string | undefined;
  /**
   * The holder's fencing token: a fence that one of its backends granted and a quorum stores. Undefined if
   * there is no such fence, for example after an operator has raised the counters.
   */
  readonly token: bigint | undefined;
  /**
   * For a held key, the time until fewer than a quorum have its lock. Otherwise, until the last lock expires.
   */
  readonly remainingMs: number | undefined;
  /** The highest counter of any backend; 0 when there is none. */
  readonly counter: bigint;
  /** One role for each backend; undefined where no lock was seen. */
  readonly roles: readonly (LockRole | undefined)[];
}

type Locked = Extract<KeySighting, { kind: "locked" }>;

/** `seen` has one entry per backend. */
export function keyStatus(seen: readonly KeySighting[], quorum: number): KeyStatus {
  const locks = seen.filter((each) => each.kind === "locked");
  const owners = locks.map(({ owner }) => owner).filter((owner, i, all) => all.indexOf(owner) === i);
  const holder = owners.find((owner) => ownedBy(locks, owner).length >= quorum);

  const mayHold = (owner: string | undefined): boolean => most(seen, owner) >= quorum;
  const state =
    holder === undefined ? stateWithoutHolder(owners, [...owners, undefined].some(mayHold)) : "held";
  const held = holder === undefined ? undefined : ownedBy(locks, holder);

  const roleOf = (owner: string): LockRole => {
    if (owner === holder) return "holder";
    if (state === "unknown" && mayHold(owner)) return "possible-holder";
    return state === "contended" ? "rival" : "orphan";
  };

  let counter = 0n;
  for (const each of seen) if (each.kind !== "fault") counter = higherFence(counter, each.counter);

  return {
    state,
    owner: holder ?? (state === "orphan" ? owners[0] : undefined),
    token: held && tokenOf(held, quorum),
    remainingMs: nthLargest(held ?? locks, held === undefined ? 1 : quorum),
    counter,
    roles: seen.map((each) => (each.kind === "locked" ? roleOf(each.owner) : undefined)),
  };
}

function stateWithoutHolder(owners: readonly string[], isUnknown: boolean): KeyState {
  if (isUnknown) return "unknown";
  if (owners.length === 0) return "free";
  return owners.length === 1 ? "orphan" : "contended";
}

/**
 * The most backends that may have a lock of `owner`. Pass undefined for an owner that no backend reported.
 */
function most(seen: readonly KeySighting[], owner: string | undefined): number {
  return seen.filter(
    (each) => each.kind === "fault" || each.doubtful || (each.kind === "locked" && each.owner === owner),
  ).length;
}

function ownedBy(locks: readonly Locked[], owner: string): readonly Locked[] {
  return locks.filter((each) => each.owner === owner);
}

function tokenOf(held: readonly Locked[], quorum: number): bigint | undefined {
  // A writer raises the token of its plain lock above the fences that it was granted.
  const candidates = held.map(({ owner, fence, counter }) =>
    isWriter(owner) ? higherFence(fence, counter) : fence,
  );
  return candidates.find((token) => held.filter(({ counter }) => counter === token).length >= quorum);
}

function nthLargest(locks: readonly Locked[], nth: number): number | undefined {
  return locks.map(({ remainingMs }) => remainingMs).sort((a, b) => b - a)[nth - 1];
}
