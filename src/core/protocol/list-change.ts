/**
 * When `change-servers` may replace the stamps of one list with those of another.
 *
 * It first retires every server that it reaches, and only then stamps the new ones. If it stamped them at
 * once, a change from ABC to ABD that is interrupted after A would leave B and C to the old list, and let the
 * new list add D to A.
 */
import { isSameList, type List, type Stamp } from "./stamp.js";

/** A server of the new list, or one that is being removed. */
export interface ChangedServer {
  /** In the form of {@link List.servers}. */
  readonly address: string;
  readonly isRemoved: boolean;
  readonly hasReplied: boolean;
  readonly stamp: Stamp | undefined;
  /** It votes for the new list already. */
  readonly isOwn: boolean;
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
 * new one already, is recognized by its address.
 */
export function meetsEveryQuorum(old: List, servers: readonly ChangedServer[]): boolean {
  const reached = servers.filter(
    ({ hasReplied, stamp, address }) =>
      hasReplied && ((stamp !== undefined && isSameList(stamp, old)) || old.servers.includes(address)),
  );
  return old.servers.length - reached.length < old.quorum;
}

/** The longest that a lease of any list on these servers can be valid. */
export function longestValidityMs(servers: readonly ChangedServer[], next: List): number {
  return Math.max(next.maxValidityMs, ...servers.map(({ stamp }) => stamp?.maxValidityMs ?? 0));
}

/** The quorum in the stamp of a server that was blank when it was retired. */
const NO_LIST = 0;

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
