/**
 * When `change-servers` may replace one membership with another.
 *
 * It first retires every server that it reaches, and only then sets up the new ones. If it set them up at
 * once, a change from ABC to ABD that is interrupted after A would leave B and C to the old clients, and let
 * the new clients add D to A. In between, it leaves the new membership's addresses on the removed servers
 * ({@link forwarding}).
 */
import { isSameMembership, NO_MEMBERSHIP, type Membership, type StoredMembership } from "./membership.js";
import { isStoredVoters } from "./stored-voters.js";

/** A server of the new membership, or one that is being removed, as it was read. */
export interface FoundServer {
  /** In the form of {@link Membership.servers}. */
  readonly address: string;
  readonly isRemoved: boolean;
  readonly hasReplied: boolean;
  readonly membership: StoredMembership | undefined;
  /**
   * Another server process has written its record. It has restarted since, or was loaded from a backup of a
   * server that is still running. Default false.
   */
  readonly mayBeCopy?: boolean;
  /** Its record was written with the durability that the new membership gives it. */
  readonly hasSameDurability: boolean;
}

/** A server, and its part in a change. */
export interface ChangedServer extends FoundServer {
  /**
   * The operator vouches that it is no copy, although the stored membership may know it by another address.
   */
  readonly isRenamed: boolean;
  /** It stores the new membership, with the new addresses. It may have been retired since. */
  readonly hasNewMembership: boolean;
  /** An earlier command has removed it in favour of the new membership's addresses. */
  readonly isForwarded: boolean;
  /** It votes for the new membership already, and stores the new addresses. */
  readonly isOwn: boolean;
}

/**
 * Compares each server with the new membership.
 *
 * All single-server memberships have the same id, so a copy of A votes for its new clients at once. It must
 * still be set up again. Otherwise a change that is interrupted after it has retired A would find nothing
 * left to do, and the copy would grant a lock that is still valid on A.
 */
export function resolveChange<Found extends FoundServer>(
  found: readonly Found[],
  next: Membership,
  { isRenaming }: { readonly isRenaming: boolean },
): readonly (Found & ChangedServer)[] {
  return found.map((each) => {
    const { membership, isRemoved } = each;
    const hasNewMembership =
      membership !== undefined && isSameMembership(membership, next) && hasSameServers(membership, next);
    return {
      ...each,
      membership: membership && withVotersNamed(membership, found),
      isRenamed: isRenaming && !isRemoved,
      hasNewMembership,
      isForwarded: membership !== undefined && isForwarding(membership) && hasSameServers(membership, next),
      isOwn: hasNewMembership && votesFor(next, each),
    };
  });
}

export function votesFor(
  expected: Membership,
  { membership, hasSameDurability }: Pick<FoundServer, "membership" | "hasSameDurability">,
): boolean {
  return membership?.isRetired === false && isSameMembership(membership, expected) && hasSameDurability;
}

function hasSameServers(a: Membership, b: Membership): boolean {
  return a.servers.join() === b.servers.join();
}

/**
 * Replaces the id of each stored voter that has replied with its address. Other memberships have no such ids.
 */
function withVotersNamed(membership: StoredMembership, found: readonly FoundServer[]): StoredMembership {
  if (!isStoredVoters(membership)) return membership;
  const addressOf = (id: string): string => found.find((each) => formerIdOf(each) === id)?.address ?? id;
  return { ...membership, servers: membership.servers.map(addressOf).sort() };
}

/**
 * - "new-server-silent": a server of the new membership hasn't replied.
 * - "same-id": the old clients would take the new membership for their own.
 * - "old-membership-unknown": no server stores a membership with a quorum, or none accounts for a removed
 *   server.
 * - "old-membership-survives": the servers that weren't reached are a quorum of `old`.
 */
export type ChangeVerdict =
  | { readonly kind: "ready" | "unchanged" | "new-server-silent" | "old-membership-unknown" }
  | { readonly kind: "same-id" | "old-membership-survives"; readonly old: Membership };

/** With `othersAreStopped`, the operator vouches that no client can reach the old servers that we can't. */
export function changeVerdict(
  servers: readonly ChangedServer[],
  next: Membership,
  { othersAreStopped }: { readonly othersAreStopped: boolean },
): ChangeVerdict {
  // A silent server may keep an old membership, and would stop all new clients when it returns.
  if (servers.some(({ isRemoved, hasReplied }) => !isRemoved && !hasReplied))
    return { kind: "new-server-silent" };

  const sameId = servers.find((each) => sharesIdWith(next, each))?.membership;
  if (sameId !== undefined) return { kind: "same-id", old: sameId };

  const memberships = membershipsOn(servers);
  if (!othersAreStopped) {
    if (isOldMembershipUnknown(servers, memberships)) return { kind: "old-membership-unknown" };
    const survivor = memberships.find((old) => !meetsEveryQuorum(old, servers));
    if (survivor !== undefined) return { kind: "old-membership-survives", old: survivor };
  }

  return { kind: servers.every(isDone) && servers.some(({ isOwn }) => isOwn) ? "unchanged" : "ready" };
}

/**
 * A blank server needs nothing: it votes for nobody, and the new clients will set up those that are theirs.
 */
export function isDone({
  isRemoved,
  membership,
  isOwn,
}: Pick<ChangedServer, "isRemoved" | "membership" | "isOwn">): boolean {
  return membership === undefined || (isRemoved ? membership.isRetired : isOwn);
}

/**
 * A pinned id doesn't change with the addresses. Suppose ABC and ABD had the same one: both would get votes
 * from A and B. Single-server memberships share no server, so their common id does no harm.
 */
function sharesIdWith(next: Membership, { membership, isRemoved }: ChangedServer): boolean {
  if (membership === undefined || membership.id !== next.id || next.servers.length === 1) return false;
  return (isRemoved && !membership.isRetired) || !hasSameServers(membership, next);
}

/** Retired memberships count too, because an interrupted change may have retired too few servers. */
export function membershipsOn(servers: readonly ChangedServer[]): readonly StoredMembership[] {
  return servers.flatMap(({ membership }) =>
    membership === undefined || membership.quorum === NO_MEMBERSHIP ? [] : [membership],
  );
}

/**
 * Otherwise a change from ABC to DEF would succeed while A, B and C go on granting locks out of our reach. A
 * blank server proves no more than a silent one, since we may be looking under the wrong prefix.
 */
function isOldMembershipUnknown(
  servers: readonly ChangedServer[],
  memberships: readonly Membership[],
): boolean {
  const named = servers.flatMap(({ membership }) => membership?.servers ?? []);
  const isStranger = ({ isRemoved, membership, address }: ChangedServer): boolean =>
    isRemoved && membership === undefined && !named.includes(address);
  return memberships.length === 0 || servers.some(isStranger);
}

/** True if every quorum of `old` includes a server that has replied. */
export function meetsEveryQuorum(old: StoredMembership, servers: readonly ChangedServer[]): boolean {
  const reached = servers.filter((each) => each.hasReplied && isServerOf(old, each));
  return old.servers.length - reached.length < old.quorum;
}

/**
 * A server is recognized by its address, because its membership may have come with a backup. Suppose D, E and
 * F are loaded from backups of A, B and C. If they passed for those servers under new names, a change would
 * retire the copies, and the old clients would go on locking on A, B and C.
 *
 * So a server at another address only counts if the operator removes or renames it, and nothing shows that it
 * may be a copy.
 */
function isServerOf(old: StoredMembership, server: ChangedServer): boolean {
  const { address, isRemoved, isRenamed, hasNewMembership, isForwarded, mayBeCopy = false } = server;
  if (old.servers.includes(address)) return true;
  // A forwarding membership may be in use, and the server that stores it was never part of it.
  if (isForwarding(old)) return false;

  // An interrupted change has replaced this server's old membership, which it only did after retiring enough.
  if (isRenamed && hasNewMembership && old.isRetired) return true;
  if (isForwarded && formerIdOf(server) === old.id && old.isRetired) return true;
  return (isRemoved || isRenamed) && hasMembershipOf(old, server) && !mayBeCopy;
}

/**
 * True if the server is one of `old`, or a copy of one. Single-server memberships only differ in their
 * address. A stored voter's record shows nothing, because a server that was removed from the voters has the
 * same one.
 */
export function hasMembershipOf(old: Membership, { membership }: ChangedServer): boolean {
  if (membership === undefined || !isSameMembership(membership, old)) return false;
  return (old.servers.length > 1 || hasSameServers(membership, old)) && !isStoredVoters(old);
}

/**
 * True if a server may be retired although its record has changed since the plan was made. A cache evicts the
 * record all the time, and the old clients set the server up again. But the plan hasn't shown that any other
 * membership loses its quorum.
 */
export function isCoveredBy(
  servers: readonly ChangedServer[],
  membership: StoredMembership | undefined,
): boolean {
  return (
    membership === undefined ||
    (!membership.isRetired && membershipsOn(servers).some((old) => isSameMembership(old, membership)))
  );
}

/**
 * True if the new membership has exactly the servers of every old one. Any two majorities of them overlap, so
 * a long lock goes on excluding others. That isn't so if ABC becomes ABD, and the lock is on A and C.
 */
export function keepsLongLocks(servers: readonly ChangedServer[], next: Membership): boolean {
  const memberships = membershipsOn(servers);
  return (
    memberships.length > 0 &&
    !servers.some(({ isRemoved }) => isRemoved) &&
    memberships.every((old) => hasSameServers(old, next))
  );
}

/** The longest that a lease of any membership on these servers can be valid. */
export function longestValidityMs(servers: readonly ChangedServer[], next: Membership): number {
  return Math.max(next.maxValidityMs, ...servers.map(({ membership }) => membership?.maxValidityMs ?? 0));
}

/** Stands for the membership's id on a server that was blank when it was retired. */
const NO_ID = "none";

/**
 * What a server stores once it is retired. It keeps what a repeated command needs to know: the server's old
 * membership. A blank server may be the last one to get the new membership, so it keeps how long the old
 * leases may last, and which servers are being removed.
 */
export function retired(
  { membership }: ChangedServer,
  servers: readonly ChangedServer[],
  next: Membership,
): StoredMembership {
  const former = membership ?? {
    id: NO_ID,
    servers: servers.filter(({ isRemoved }) => isRemoved).map(({ address }) => address),
    durable: 0,
    quorum: NO_MEMBERSHIP,
    maxValidityMs: longestValidityMs(servers, next),
  };
  return { ...former, initialMembers: [], isRetired: true };
}

/** A forwarding membership's id is the former one with this prefix. A `listId` can't contain a colon. */
const FORWARDING = "moved:";

/**
 * The last membership that a removed server stores. It is retired too, but names the new servers, so that a
 * change which brings the server back must end their quorum. Suppose A is replaced by B, and goes on naming
 * only itself. A move back to A would look like an interrupted change of settings, and leave B granting
 * locks.
 *
 * It may only be written once the old memberships have permanently lost their quorum, since it no longer
 * names them.
 */
export function forwarding(
  server: ChangedServer,
  servers: readonly ChangedServer[],
  next: Membership,
): StoredMembership {
  const id = FORWARDING + formerIdOf(server);
  return {
    ...next,
    id,
    maxValidityMs: longestValidityMs(servers, next),
    initialMembers: [],
    isRetired: true,
  };
}

export function isForwarding({ id }: Membership): boolean {
  return id.startsWith(FORWARDING);
}

/** The id of a server's membership, or the one that it had before it got a forwarding membership. */
function formerIdOf({ membership }: FoundServer): string {
  if (membership === undefined) return NO_ID;
  return isForwarding(membership) ? membership.id.slice(FORWARDING.length) : membership.id;
}
