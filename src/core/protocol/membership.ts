/**
 * Membership: how servers refuse clients that have other backends or settings.
 *
 * Clients with the same membership exclude each other, because any two of its quorums share a server. Clients
 * with different memberships don't: ABC and ABD could lock one key on A and C, and on B and D. So each server
 * stores one membership, and only votes for clients that have it. A server without a membership is blank. It
 * is new, or has lost its data.
 *
 * This file decides which blank servers a client may set up. Only an operator overwrites a stored membership
 * (`membership-change.ts`).
 */

/** What all clients of the same servers must agree on. */
export interface Membership {
  /** A hash of the addresses, or the `listId` option. */
  readonly id: string;
  /**
   * The servers' addresses, sorted. Clients only compare how many there are, because hosts that pin the id
   * may know the same servers by other names.
   */
  readonly servers: readonly string[];
  /** How many of the servers are durable. */
  readonly durable: number;
  readonly quorum: number;
  /**
   * A client with a smaller value would end a quarantine while another client's lost lock is still in use.
   */
  readonly maxValidityMs: number;
}

/** A server's record of its membership. It is part of the metadata record (`metadata.ts`). */
export interface StoredMembership extends Membership {
  /**
   * The incarnations that were blank when the membership was first used. They have never voted, so they can't
   * have lost a lock. The last entry may be {@link UNVOUCHED}.
   */
  readonly initialMembers: readonly string[];
  /** `change-servers` has taken the server out of service, so it votes for nobody. */
  readonly isRetired: boolean;
}

/**
 * The quorum in a record that stands for no membership, such as that of a server that was blank when it was
 * retired.
 */
export const NO_MEMBERSHIP = 0;

export function isSameMembership(a: Membership, b: Membership): boolean {
  return (
    a.id === b.id &&
    a.servers.length === b.servers.length &&
    a.durable === b.durable &&
    a.quorum === b.quorum &&
    a.maxValidityMs === b.maxValidityMs
  );
}

/**
 * A client's membership. The client's other rules need `maxValidityMs` too, so its settings keep that apart.
 */
export function membershipOf(settings: {
  readonly list: Omit<Membership, "maxValidityMs">;
  readonly maxValidityMs: number;
}): Membership {
  return { maxValidityMs: settings.maxValidityMs, ...settings.list };
}

export function toStored(membership: Membership, initialMembers: readonly string[] = []): StoredMembership {
  return { ...membership, initialMembers, isRetired: false };
}

/**
 * Marks initial members that only passed for new because they were intact. They may have restarted a minute
 * ago, and have lost an hour's minimum hold. It is stored among their names (`metadata-format.ts`).
 */
const UNVOUCHED = "unvouched";

/** True if `init` or a durable server has shown that the initial members had never been used. */
export function isVouchedFor({ initialMembers }: StoredMembership): boolean {
  return !initialMembers.includes(UNVOUCHED);
}

/** What a client has found on one server. "other" is any membership but its own, including a retired one. */
export type FoundMembership =
  | { readonly kind: "silent" }
  | { readonly kind: "other" }
  | { readonly kind: "own"; readonly membership: StoredMembership }
  | FoundBlank;

interface FoundBlank extends BlankServer {
  readonly kind: "blank";
  readonly incarnation: string;
}

export interface BlankServer {
  readonly isDurable: boolean;
  /** It has been running for longer than a quarantine, and shows no sign of having lost data. */
  readonly isIntact: boolean;
}

export interface MembershipWriter {
  readonly membership: Membership;
  /** The stored form of its membership, if the client has seen it earlier, and no other membership since. */
  readonly remembered: StoredMembership | undefined;
  /** The client's previous read, which had ended before the current one began. */
  readonly previous: readonly FoundMembership[];
  /** An operator vouches that blank servers are new. */
  readonly isInit: boolean;
}

/** A write only succeeds if the server still has the incarnation that was read. */
export interface MembershipWrite {
  readonly index: number;
  readonly incarnation: string;
  readonly membership: StoredMembership;
  readonly skipsQuarantine: boolean;
}

/** What a client does after it has read all of its servers. */
export function membershipsToWrite(
  seen: readonly FoundMembership[],
  { membership, remembered, previous, isInit }: MembershipWriter,
): readonly MembershipWrite[] | "read-again" {
  // Otherwise the clients of two memberships that share servers would each take some of them, and both go on
  // locking.
  if (seen.some(({ kind }) => kind === "other")) return [];

  const blank = seen.filter((each) => each.kind === "blank");
  const own = seen.flatMap((each) => (each.kind === "own" ? [each.membership] : [])).concat(remembered ?? []);
  const write = (server: FoundBlank, memberships: readonly StoredMembership[]): MembershipWrite => {
    const { incarnation } = server;
    const naming = memberships.find(({ initialMembers }) => initialMembers.includes(incarnation));
    const stored = naming ?? (memberships[0] as StoredMembership);
    return {
      index: seen.indexOf(server),
      incarnation,
      membership: stored,
      skipsQuarantine: naming !== undefined,
    };
  };

  // The membership is in use, so a blank server has restarted, or the first client hasn't reached it yet.
  if (own.length > 0) return blank.map((server) => write(server, own));

  // Otherwise a misconfigured client could start up while the one server that would refuse it is silent.
  if (blank.length < seen.length) return [];

  // Two reads show that all servers were blank at the same moment. With one, a slow client could read the
  // durable server before it is set up, and the others after they have granted a lock and lost it.
  const isUnchanged = ({ incarnation }: FoundBlank, index: number): boolean =>
    previous[index]?.kind === "blank" && previous[index].incarnation === incarnation;
  if (!blank.every(isUnchanged)) return "read-again";

  // The durable servers go first. Otherwise Redis and memcached could grant a lock and restart, while etcd
  // still looks as if the membership had never been used.
  const durable = blank.filter(({ isDurable }) => isDurable);
  const names = blank.map(({ incarnation }) => incarnation);
  const initialMembers = isInit || durable.length > 0 ? names : areNew(blank) ? [...names, UNVOUCHED] : [];
  return (durable.length > 0 ? durable : blank).map((server) =>
    write(server, [toStored(membership, initialMembers)]),
  );
}

/**
 * For a membership whose servers are all blank: true if no lease can be valid. Servers that have all just
 * restarted under a frozen holder are blank too. But a durable server would have kept its membership, and
 * servers that have lost nothing for a whole quarantine would have kept theirs since any lease that is still
 * valid began.
 */
export function areNew(all: readonly BlankServer[]): boolean {
  return all.some(({ isDurable }) => isDurable) || all.every(({ isIntact }) => isIntact);
}
