/**
 * When `change-servers` may replace the stamps of one list with those of another.
 *
 * It first retires every server that it reaches, and only then stamps the new ones. If it stamped them at
 * once, a change from ABC to ABD that is interrupted after A would leave B and C to the old list, and let the
 * new list add D to A.
 */
import { isSameList, NO_LIST, stampOf, type List, type Stamp } from "./stamp.js";
import { isStoredVoters } from "./stored-voters.js";

/** A server of the new list, or one that is being removed. */
export interface ChangedServer {
  /** In the form of {@link List.servers}. */
  readonly address: string;
  readonly isRemoved: boolean;
  readonly hasReplied: boolean;
  readonly stamp: Stamp | undefined;
  /**
   * Another server process has written its record. It has restarted since, or was loaded from a backup of a
   * server that is still running. Default false.
   */
  readonly mayBeCopy?: boolean;
  /** It votes for the new list already. */
  readonly isOwn: boolean;
}

/** A server as it was read, before the new list is known. */
export interface FoundServer extends Omit<ChangedServer, "isOwn"> {
  /** Its record was written with the durability that the new list gives it. */
  readonly hasSameDurability: boolean;
}

/** The list that an operator has asked for. */
export interface WantedList extends List {
  /** The id is a `listId`, and not a hash of the addresses. */
  readonly isPinned: boolean;
  /** The operator has confirmed that clients will use these addresses. */
  readonly isRenaming: boolean;
}

/**
 * Marks the stamp of a change that has kept the stored addresses. Repeating that command changes no setting,
 * so it would otherwise pass for a rename. It is stored among the founders, which every version copies.
 */
const KEPT_ADDRESSES = "kept-addresses";

/**
 * Decides which list to stamp, and gives each server the name by which the stamps know it.
 *
 * An operator may reach the servers through forwarded ports. If a change of settings stamped those addresses,
 * the application would be refused. So it keeps the stored addresses, and the id that goes with them.
 */
export function resolveChange<Found extends FoundServer>(
  found: readonly Found[],
  { isPinned, isRenaming, ...wanted }: WantedList,
): { readonly next: Stamp; readonly servers: readonly (Found & ChangedServer)[] } {
  const kept = isRenaming ? undefined : listToKeep(found, wanted, isPinned);
  const next = kept === undefined ? stampOf(wanted) : stampOf(kept, [KEPT_ADDRESSES]);
  const servers = found.map((each, index) => ({
    ...each,
    // We can't tell which stored address is whose, but each server has one, and the rules only count them.
    address: (isRecognized(each) ? kept?.servers[index] : undefined) ?? each.address,
    stamp: each.stamp && withVotersNamed(each.stamp, found),
    isOwn: votesFor(next, each),
  }));
  return { next, servers };
}

/** The wanted settings under the stored id and addresses. Undefined if the operator's addresses apply. */
function listToKeep(found: readonly FoundServer[], wanted: List, isPinned: boolean): List | undefined {
  const stored = listUnderOtherNames(found);
  if (stored === undefined) return undefined;

  const kept = { ...wanted, id: stored.id, servers: stored.servers };
  const recognized = found.filter(isRecognized);
  const changesSettings = !recognized.every((each) => hasSettingsOf(kept, each));
  if (!isPinned)
    return changesSettings || recognized.some(({ stamp }) => stamp?.founders.includes(KEPT_ADDRESSES))
      ? kept
      : undefined;

  // Under a pinned id, a blank server may be a replacement for one that hangs, which needs a new id.
  return wanted.id === stored.id && (changesSettings || recognized.length === found.length)
    ? kept
    : undefined;
}

/**
 * The list whose servers these are, going by their stamps. Undefined if they have its addresses, or if any
 * server is added or removed.
 */
function listUnderOtherNames(found: readonly FoundServer[]): List | undefined {
  const recognized = found.filter(isRecognized);
  const list = recognized[0]?.stamp;
  if (list === undefined || isStoredVoters(list) || list.servers.length !== found.length) return undefined;
  const belongs = ({ stamp }: FoundServer): boolean =>
    stamp?.id === list.id && stamp.servers.join() === list.servers.join();
  if (found.some(({ isRemoved }) => isRemoved) || !recognized.every(belongs)) return undefined;

  // A blank server beside stored addresses is a replacement. Behind a tunnel, it has more likely restarted.
  const renamed = found.filter(({ address }) => !list.servers.includes(address));
  const isSame = recognized.length === found.length || renamed.length === found.length;
  return renamed.length > 0 && isSame ? list : undefined;
}

/**
 * True if its stamp shows which list it belongs to. Suppose D, E and F are loaded from backups of A, B and C.
 * If their stamps passed for those servers under new names, a change would retire the copies, and the old
 * clients would go on locking on A, B and C.
 */
function isRecognized({ stamp, mayBeCopy = false }: Pick<ChangedServer, "stamp" | "mayBeCopy">): boolean {
  return stamp !== undefined && stamp.quorum !== NO_LIST && !mayBeCopy;
}

export function votesFor(list: List, server: Pick<FoundServer, "stamp" | "hasSameDurability">): boolean {
  return server.stamp?.isRetired === false && hasSettingsOf(list, server);
}

function hasSettingsOf(
  list: List,
  { stamp, hasSameDurability }: Pick<FoundServer, "stamp" | "hasSameDurability">,
): boolean {
  return stamp !== undefined && isSameList(stamp, list) && hasSameDurability;
}

/** Replaces the id of each stored voter that has replied with its address. Other stamps have no such ids. */
function withVotersNamed(stamp: Stamp, found: readonly FoundServer[]): Stamp {
  if (!isStoredVoters(stamp)) return stamp;
  const addressOf = (id: string): string => found.find((each) => each.stamp?.id === id)?.address ?? id;
  return { ...stamp, servers: stamp.servers.map(addressOf).sort() };
}

/**
 * - "new-server-silent": a server of the new list hasn't replied.
 * - "same-id": the old list's clients would take the new stamp for their own.
 * - "old-list-unknown": no stamp names a list, or none accounts for a removed server.
 * - "old-list-survives": the servers that weren't reached are a quorum of `old`.
 */
export type ChangeVerdict =
  | { readonly kind: "ready" | "unchanged" | "new-server-silent" | "old-list-unknown" }
  | { readonly kind: "same-id" | "old-list-survives"; readonly old: List };

/** With `othersAreStopped`, the operator vouches that no client can reach the old servers that we can't. */
export function changeVerdict(
  servers: readonly ChangedServer[],
  next: List,
  { othersAreStopped }: { readonly othersAreStopped: boolean },
): ChangeVerdict {
  // A silent server may keep an old stamp, and would stop all new clients when it returns.
  if (servers.some(({ isRemoved, hasReplied }) => !isRemoved && !hasReplied))
    return { kind: "new-server-silent" };

  const sameId = servers.find((each) => sharesStampWith(next, each))?.stamp;
  if (sameId !== undefined) return { kind: "same-id", old: sameId };

  const lists = listsOn(servers);
  if (!othersAreStopped) {
    if (isOldListUnknown(servers, lists)) return { kind: "old-list-unknown" };
    const survivor = lists.find((old) => !meetsEveryQuorum(old, servers));
    if (survivor !== undefined) return { kind: "old-list-survives", old: survivor };
  }

  return { kind: servers.every(isDone) && servers.some(({ isOwn }) => isOwn) ? "unchanged" : "ready" };
}

/** A blank server needs nothing: it votes for nobody, and the new list's clients will stamp their own. */
export function isDone({
  isRemoved,
  stamp,
  isOwn,
}: Pick<ChangedServer, "isRemoved" | "stamp" | "isOwn">): boolean {
  return stamp === undefined || (isRemoved ? stamp.isRetired : isOwn);
}

/**
 * A pinned id doesn't change with the addresses. Suppose ABC and ABD had the same one: both would get votes
 * from A and B. Lists of one server share no server, so their common id does no harm.
 */
function sharesStampWith(next: List, { stamp, isRemoved }: ChangedServer): boolean {
  if (stamp === undefined || stamp.id !== next.id || next.servers.length === 1) return false;
  return (isRemoved && !stamp.isRetired) || stamp.servers.join() !== next.servers.join();
}

/** Retired stamps count too, because an interrupted change may have retired too few servers. */
export function listsOn(servers: readonly ChangedServer[]): readonly List[] {
  return servers.flatMap(({ stamp }) => (stamp === undefined || stamp.quorum === NO_LIST ? [] : [stamp]));
}

/**
 * Otherwise a change from ABC to DEF would succeed while A, B and C go on granting locks out of our reach. A
 * blank server proves no more than a silent one, since we may be looking under the wrong prefix.
 */
function isOldListUnknown(servers: readonly ChangedServer[], lists: readonly List[]): boolean {
  const named = servers.flatMap(({ stamp }) => stamp?.servers ?? []);
  const isStranger = ({ isRemoved, stamp, address }: ChangedServer): boolean =>
    isRemoved && stamp === undefined && !named.includes(address);
  return lists.length === 0 || servers.some(isStranger);
}

/**
 * True if every quorum of `old` includes a server that has replied. One that has lost its stamp, or has the
 * new one already, is recognized by its address. So is a stored voter, because a server that was removed from
 * the voters has the same record as those that remain.
 */
export function meetsEveryQuorum(old: List, servers: readonly ChangedServer[]): boolean {
  const hasStamp = (server: ChangedServer): boolean =>
    isRecognized(server) && isSameList(server.stamp as Stamp, old) && !isStoredVoters(old);
  const reached = servers.filter(
    (each) => each.hasReplied && (hasStamp(each) || old.servers.includes(each.address)),
  );
  return old.servers.length - reached.length < old.quorum;
}

/**
 * True if a server may be retired although its record has changed since the plan was made. A cache evicts the
 * record all the time, and the old clients stamp it again. But the plan hasn't shown that any other list
 * loses its quorum.
 */
export function isCoveredBy(servers: readonly ChangedServer[], stamp: Stamp | undefined): boolean {
  return stamp === undefined || (!stamp.isRetired && listsOn(servers).some((old) => isSameList(old, stamp)));
}

/**
 * True if the new list has exactly the servers of every old one. Any two majorities of them overlap, so a
 * long lock goes on excluding others. That isn't so if ABC becomes ABD, and the lock is on A and C.
 */
export function keepsLongLocks(servers: readonly ChangedServer[], next: List): boolean {
  const lists = listsOn(servers);
  return (
    lists.length > 0 &&
    !servers.some(({ isRemoved }) => isRemoved) &&
    lists.every((old) => old.servers.join() === next.servers.join())
  );
}

/** The longest that a lease of any list on these servers can be valid. */
export function longestValidityMs(servers: readonly ChangedServer[], next: List): number {
  return Math.max(next.maxValidityMs, ...servers.map(({ stamp }) => stamp?.maxValidityMs ?? 0));
}

/**
 * The stamp that retires a server. It keeps what a repeated command needs to know: the server's old list. A
 * blank server may be the last one to get the new stamp, so it keeps how long the old leases may last, and
 * which servers are being removed.
 */
export function retired({ stamp }: ChangedServer, servers: readonly ChangedServer[], next: List): Stamp {
  const list = stamp ?? {
    id: "none",
    servers: servers.filter(({ isRemoved }) => isRemoved).map(({ address }) => address),
    durable: 0,
    quorum: NO_LIST,
    maxValidityMs: longestValidityMs(servers, next),
  };
  return { ...list, founders: [], isRetired: true };
}
