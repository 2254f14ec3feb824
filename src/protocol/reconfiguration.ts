/**
 * Moving the set of servers, while programs go by it. The command of an operator does it, by these rules:
 *
 * 1. All quorums of a set meet those of the next one. Where those of the aim would not, the servers of both decide
 *    together first, with so many votes that their quorums meet both.
 * 2. A set is decided before anybody uses it. The command first has every server of the present set note the next one.
 *    Programs ignore notes. A command that finds a note finishes that step first.
 * 3. The next step waits until every server of the present set has known it for one quarantine, with the same memory.
 *    Otherwise a lease from two steps ago would meet nobody.
 */
import { majority } from "./quorum.js";
import type { Membership, Voters } from "./membership.js";

/** The aim of a command. */
export interface TargetMembership extends Voters {
  /** Servers that an operator has stopped for good. */
  readonly stopped: ReadonlySet<string>;
  /** The new ids of servers whose addresses have changed. */
  readonly renamed: ReadonlyMap<string, string>;
}

/** The next set; undefined at the aim. `changeId`: random. */
export function nextMembership(
  current: Membership,
  target: TargetMembership,
  changeId: string,
): Membership | undefined {
  const { deploymentId: name, version, ids, quorum } = current;
  const step = (next: Voters): Membership => ({
    deploymentId: name,
    version: version + 1,
    changeId,
    ids: [...next.ids].sort(),
    quorum: next.quorum,
    previous: [...leftBefore(current, next.ids), { ids, quorum }],
  });
  const renamed = ids.map((id) => target.renamed.get(id) ?? id);
  if (renamed.some((id, i) => id !== ids[i])) return step({ ids: renamed, quorum });
  const isAtTarget = ids.length === target.ids.length && ids.every((id) => target.ids.includes(id));
  if (isAtTarget && quorum === target.quorum) return undefined;
  // Stopped servers leave first, since they only cost votes.
  const remaining = ids.filter((id) => !target.stopped.has(id));
  const stopped = ids.length - remaining.length;
  const goal =
    stopped > 0 && remaining.length > 0 ? { ids: remaining, quorum: majority(remaining.length) } : target;
  // A lease may be on all of the stopped servers, and on so many others.
  const minVotes = Math.max(1, quorum - stopped);
  const union = [...new Set([...remaining, ...goal.ids])];
  if (minVotes + goal.quorum > union.length) return step(goal);
  return step({ ids: union, quorum: union.length - Math.min(minVotes, goal.quorum) + 1 });
}

/** The servers that were in an earlier set. Old lists still name them, and they may be dead. */
function leftBefore({ previous }: Membership, next: readonly string[]): readonly Voters[] {
  const ids = [...new Set(previous.flatMap((each) => each.ids))].filter((id) => !next.includes(id));
  return ids.length === 0 ? [] : [{ ids, quorum: 0 }];
}

/** True if a change was cut off: a server has a note, or more votes than usual are needed. */
export function wasInterrupted(set: Membership, hasPending: boolean, target: number): boolean {
  return hasPending || (set.previous.length > 0 && set.quorum > target);
}
