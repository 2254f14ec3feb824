/**
 * Changes the membership while clients keep taking locks. `admin/change-servers.ts` carries out the steps.
 *
 * The idea is Raft's (Ongaro 2014, chapter 4): move through memberships whose quorums overlap. Our servers
 * have no leader and no log, so each step is agreed on in two phases, with ballots as in Paxos (Lamport,
 * "Paxos Made Simple", 2001).
 *
 * 1. Every quorum of a membership overlaps every quorum of the next one. Otherwise, in a move from A, B, C to
 *    D, E, F, a client that hasn't seen the change could lock a key on A and B while another client locks it
 *    on D and E. So the change passes through a joint membership of all six servers, with a quorum of five.
 *    Where Raft requires two separate majorities, we use this one larger quorum.
 * 2. A step is stored as pending on every current member before any server switches to it, and clients ignore
 *    pending steps. A command that finds a pending step completes that step first. Otherwise, an interrupted
 *    command could leave its membership on A, where clients start to use it, and a later command could
 *    install a conflicting one on B and C.
 * 3. The next step waits until every member has stored the current membership for one quarantine, without
 *    restarting. Only consecutive memberships overlap, so all leases that were won under the previous one
 *    must have expired by then.
 * 4. A new server stores its member id before any step names it. The id is random, so no other server has it.
 *    Otherwise, the id would have to be derived from an address, which may lead to another server by the time
 *    that the step is committed.
 */
import { majority } from "./quorum.js";
import {
  addressOf,
  formerIds,
  withAddresses,
  type Addresses,
  type Membership,
  type Voters,
} from "./membership.js";

/** The membership that an operator has asked for. */
export interface TargetMembership extends Voters {
  /** Servers that the operator has declared permanently stopped. */
  readonly stopped: ReadonlySet<string>;
  /** Where the operator's list has each server, including those that are leaving. Every step records this. */
  readonly addresses: Addresses;
}

/**
 * Returns the next step towards `target`, or undefined if `current` is the target. `changeId` must be random.
 */
export function nextMembership(
  current: Membership,
  target: TargetMembership,
  changeId: string,
): Membership | undefined {
  const { deploymentId, version, ids, quorum } = current;
  const step = (next: Voters): Membership => {
    const previous = [...removedEarlier(current, next.ids), ids];
    const voters = { ids: [...next.ids].sort(), quorum: next.quorum };
    const { addresses } = current;
    const membership = { deploymentId, version: version + 1, changeId, ...voters, previous, addresses };
    return withAddresses(membership, target.addresses);
  };

  const isAtTarget = ids.length === target.ids.length && ids.every((id) => target.ids.includes(id));
  if (isAtTarget && quorum === target.quorum) {
    const hasMoved = (id: string): boolean => (target.addresses[id] ?? id) !== addressOf(current, id);
    return ids.some(hasMoved) ? step(current) : undefined;
  }

  // Stopped servers are removed first. They would enlarge the quorum of a joint membership and never vote in
  // it.
  const remaining = ids.filter((id) => !target.stopped.has(id));
  const stopped = ids.length - remaining.length;
  const goal =
    stopped > 0 && remaining.length > 0 ? { ids: remaining, quorum: majority(remaining.length) } : target;

  // In the worst case a lease got a vote from every stopped server, and only `minVotes` running servers hold
  // its lock. If every quorum of the goal includes one of those, a single step is safe. If a whole quorum has
  // stopped, a lease may be on no running server at all. No overlap can protect it, but it expires during the
  // wait of rule 3.
  const minVotes = Math.max(1, quorum - stopped);
  const union = [...new Set([...remaining, ...goal.ids])];
  if (minVotes + goal.quorum > union.length) return step(goal);

  // The joint membership gets the smallest quorum that overlaps both the old quorums and the new ones.
  return step({ ids: union, quorum: union.length - Math.min(minVotes, goal.quorum) + 1 });
}

/**
 * The servers that earlier steps removed. Stale endpoint lists may still name them after they have been shut
 * down, and such a client must know that it needn't wait for them.
 */
function removedEarlier(current: Membership, next: readonly string[]): Membership["previous"] {
  const ids = formerIds(current).filter((id) => !next.includes(id));
  return ids.length === 0 ? [] : [ids];
}

/** True if a change stopped halfway: a step is pending, or the quorum is still that of a joint membership. */
export function wasInterrupted(current: Membership, hasPending: boolean, targetQuorum: number): boolean {
  return hasPending || (current.previous.length > 0 && current.quorum > targetQuorum);
}

/** What a command knows once all members store the current membership. */
export interface ReconfigurationState {
  /** The pending step, or else the next step towards the target. Undefined at the target. */
  readonly next: Membership | undefined;
  /** How long all members have stored the current membership without restarting. */
  readonly stableForMs: number;
  readonly quarantineMs: number;
  /** The longest remaining quarantine among the members of `next`. */
  readonly nextQuarantinedForMs: number;
  /** True while a server has not yet written the current membership to disk. */
  readonly isSaving: boolean;
}

export type ReconfigurationPhase =
  | { readonly kind: "wait"; readonly waitMs: number }
  | { readonly kind: "save" }
  | { readonly kind: "switch"; readonly next: Membership }
  | { readonly kind: "done" };

/** Decides what a command does next. */
export function reconfigurationPhase(state: ReconfigurationState): ReconfigurationPhase {
  const { next, stableForMs, quarantineMs, nextQuarantinedForMs, isSaving } = state;

  // Besides rule 3, new members must be able to vote before the quorum depends on them, or locking would
  // stop.
  const waitMs = Math.ceil(Math.max(quarantineMs - stableForMs, nextQuarantinedForMs));
  if (next !== undefined && waitMs > 0) return { kind: "wait", waitMs };

  // A Redis that restarts from an old snapshot brings back the membership in that snapshot. If that one is
  // two steps old, its quorums need not overlap the current ones. So each step is on disk before the next one
  // begins.
  if (isSaving) return { kind: "save" };

  return next === undefined ? { kind: "done" } : { kind: "switch", next };
}
