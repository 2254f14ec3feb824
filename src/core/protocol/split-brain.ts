/**
 * When a member outside an attempt's quorum may have granted the key to a client of another deployment.
 * `locker/vote/split-brain-check.ts` applies these rules to an attempt, and gives the scenario.
 */
import type { Membership } from "./membership.js";

/**
 * How long attempts wait for the membership to be installed on an outdated member. Without a limit, one
 * member that replies but can't be repaired would make every attempt fail.
 */
export const MAX_INSTALL_MS = 1_000;
/** The shortest wait for the remaining members, however fast the quorum was. */
const MIN_GRACE_MS = 5;

/** What a client knows about an endpoint that has replied to an acquire. */
export interface Replier {
  readonly isQuarantined: boolean;
  readonly isMember: boolean;
  /** The deployment whose membership it stores, if any. */
  readonly deploymentId: string | undefined;
  /** For a quarantined endpoint: the deployment that it stored when its quarantine began, if any. */
  readonly deploymentBefore: string | undefined;
}

/**
 * True if a lock on this endpoint may be another deployment's lease, and not just the passing vote of a rival
 * attempt. A quarantined server grants nothing, and our rivals get no vote from a member that another
 * deployment has taken.
 *
 * But a member that restarts from a snapshot never left our deployment, so its locks are ours, and many have
 * long been released. If they were suspect, one restart with Redis's default settings would block their keys
 * and revoke good leases.
 *
 * It doesn't matter whether we may reclaim that member. Suppose A is taken, and replies before C has
 * completed our quorum. We can't reclaim A yet, but its lock is just as much a lease.
 */
export function hasSuspectLocks(replier: Replier, ours: Membership | undefined): boolean {
  const { isQuarantined, isMember, deploymentId, deploymentBefore } = replier;
  const isOurs = (id: string | undefined): boolean => id !== undefined && id === ours?.deploymentId;
  if (isQuarantined) return !isOurs(deploymentId) || !isOurs(deploymentBefore);
  return isMember && deploymentId !== undefined && !isOurs(deploymentId);
}

/**
 * How long an attempt that has its quorum waits for the other members: as long again as the quorum took. With
 * a longer wait, one hung server would slow down every lock.
 *
 * That isn't enough for the first reply on a new connection. A restart closes all connections, so this is
 * just how a restarted server's reply arrives. And the dial makes it trail the others by several round trips,
 * or by more on a busy host. So such a reply is awaited until it is overdue.
 */
export function graceMs(times: {
  readonly tookMs: number;
  /** For each member whose connection is new or not yet open, the time until its reply is overdue. */
  readonly overdueInMs: readonly number[];
  /** The time that is left to win. */
  readonly leftMs: number;
}): number {
  return Math.min(Math.max(times.tookMs, MIN_GRACE_MS, ...times.overdueInMs), times.leftMs / 2);
}
