/**
 * The membership of a deployment: which servers vote, and how many votes make a quorum.
 *
 * Every member stores the whole membership. A client's endpoint list only says how to reach servers, as in
 * etcd. If clients counted a majority of their own lists instead, then during a rollout from A, B, C to C, D,
 * E, an old client could lock a key on A and B while a new one locks it on D and E.
 *
 * 1. A lock needs a quorum of the newest membership, whether or not the client lists all of its members.
 * 2. A vote counts only if the server stores the membership that the client counts by ({@link isVoter}).
 * 3. A bootstrap needs all of its servers ({@link quorumOf}).
 * 4. An empty server never votes until a client installs the membership on it ({@link mayInstall}).
 * 5. No two servers hold the same member id. So a server keeps its id when its address changes, and an id is
 *    never given to another server ({@link Membership.addresses}).
 *
 * The model is Raft's cluster configuration (Ongaro 2014, chapter 4). `reconfiguration.ts` changes a
 * membership, and `membership-view.ts` decides which one a client follows.
 */
import { broken } from "./assert.js";

/** A group of servers; any `quorum` of them can grant a lock. */
export interface Voters {
  /**
   * The member ids. A bootstrap uses short hashes of the servers' addresses, and later members get random
   * ids.
   */
  readonly ids: readonly string[];
  readonly quorum: number;
}

export interface Membership extends Voters {
  /** Chosen at bootstrap, and the same for the life of the deployment. etcd calls this the cluster id. */
  readonly deploymentId: string;
  /**
   * Orders the memberships of one deployment. Each reconfiguration step adds 1. The initial value also says
   * how the deployment began: see {@link BOOTSTRAPPING} and {@link FIRST_FORCED_VERSION}.
   */
  readonly version: number;
  /**
   * Random for each step, so that two commands that are unaware of each other never produce the same
   * membership.
   */
  readonly changeId: string;
  /**
   * Lists of ids. The last one has the members before this step, and one before that has servers that were
   * removed earlier.
   */
  readonly previous: readonly (readonly string[])[];
  /**
   * The hashed address of each current or former member, unless that equals its id. Addresses only serve to
   * recognize a server that can't report its id, because it is empty or silent.
   *
   * A rename changes this table and nothing else. Suppose it changed the ids instead. Clients carry each new
   * membership to the servers that lack it, and can't know which new id belongs to which server. Under its
   * old id a server would have no vote, and after a swap it would vote as another member.
   */
  readonly addresses: Addresses;
}

/** Hashed addresses by member id. */
export type Addresses = Readonly<Record<string, string>>;

/** The membership as one server stores it. */
export interface StoredMembership extends Membership {
  /** That server's member id. */
  readonly self: string;
}

/** The version of a new membership until a client has seen it on all of its members. */
const BOOTSTRAPPING = 1;
const BOOTSTRAPPED = 2;
const FIRST_CHANGE_ID = "0";
/**
 * A deployment that an operator forces starts with the current Unix time in seconds as its version, but at
 * least with this value. No ordinary deployment ever gets this far, so the version shows that it was forced,
 * and when.
 */
const FIRST_FORCED_VERSION = 1_000_000_000;

/** The membership for a bootstrap. With a single server, there are no other members to wait for. */
export function initialMembership(deploymentId: string, { ids, quorum }: Voters): Membership {
  const version = ids.length === 1 ? BOOTSTRAPPED : BOOTSTRAPPING;
  return { deploymentId, version, changeId: FIRST_CHANGE_ID, ids, quorum, previous: [], addresses: {} };
}

/**
 * The membership of a deployment that an operator forces, like etcd's `--force-new-cluster`. It doesn't need
 * all of its servers to respond. `wallMs` orders forced deployments: the later one wins.
 */
export function forcedMembership(deploymentId: string, { ids, quorum }: Voters, wallMs: number): Membership {
  const version = Math.max(FIRST_FORCED_VERSION, Math.floor(wallMs / 1_000));
  return { deploymentId, version, changeId: FIRST_CHANGE_ID, ids, quorum, previous: [], addresses: {} };
}

/** Returns the invariant that a membership violates, if any. */
export function brokenMembershipInvariantOf({ ids, quorum, version }: Membership): string | undefined {
  if (new Set(ids).size < ids.length) return "every member has an id of its own";
  if (!Number.isInteger(quorum) || quorum > ids.length) return "the members can form a quorum";
  if (2 * quorum <= ids.length) return "any two quorums share a server";
  if (version < BOOTSTRAPPING) return "versions begin at 1";
  return undefined;
}

// Ids and addresses

/** The hashed address at which the membership expects a current or former member. */
export function addressOf({ addresses }: Membership, id: string): string {
  return addresses[id] ?? id;
}

/** The member that the membership expects at a hashed address, if any. */
export function memberAt(membership: Membership, addressId: string): string | undefined {
  return membership.ids.find((id) => addressOf(membership, id) === addressId);
}

/** The ids of the servers that were members once, and are no longer. */
export function formerIds({ ids, previous }: Membership): readonly string[] {
  return [...new Set(previous.flat())].filter((id) => !ids.includes(id));
}

/** Records the addresses of some members. Entries of other members, and of former ones, are kept. */
export function withAddresses(membership: Membership, addresses: Addresses): Membership {
  const known = [...membership.ids, ...formerIds(membership)];
  const entries = known.map((id) => [id, addresses[id] ?? addressOf(membership, id)] as const);
  return { ...membership, addresses: Object.fromEntries(entries.filter(([id, address]) => id !== address)) };
}

// The stored format

/**
 * `DEPLOYMENT/VERSION.CHANGE/SELF/ID.ID.ID/QUORUM`, followed by `/was:ID.ID` for each previous entry, and by
 * `/ID=ADDRESS.ID=ADDRESS` if there are any addresses.
 */
export function formatMembership(membership: StoredMembership): string {
  // Every membership passes here on its way to a server, where a flaw would outlive this process.
  const invariant = brokenMembershipInvariantOf(membership);
  if (invariant !== undefined) broken(invariant);

  const { deploymentId, version, changeId, self, ids, quorum, previous } = membership;
  const earlier = previous.map((each) => PREVIOUS + each.join("."));
  const addresses = Object.entries(membership.addresses).map((entry) => entry.join("="));
  const table = addresses.length === 0 ? [] : [addresses.sort().join(".")];
  return [deploymentId, `${version}.${changeId}`, self, ids.join("."), quorum, ...earlier, ...table].join(
    "/",
  );
}

const PREVIOUS = "was:";
/** An id ends in tildes if it was made up for a server whose address another member had. */
const ID = String.raw`\w+~*`;
const IDS = String.raw`${ID}(\.${ID})*`;
const MEMBERSHIP_TEXT = new RegExp(
  String.raw`^\w+/\d+\.\w+/${ID}/${IDS}/\d+(/${PREVIOUS}${IDS})*(/${ID}=\w+(\.${ID}=\w+)*)?$`,
);

/**
 * Returns undefined for text in any other format. A server that stores such text is not empty: see
 * `hasNewerFormat`.
 */
export function parseMembership(text: string = ""): StoredMembership | undefined {
  if (!MEMBERSHIP_TEXT.test(text)) return undefined;

  const [deploymentId = "", change = "", self = "", ids = "", quorum, ...rest] = text.split("/");
  const [version, changeId = ""] = change.split(".");
  const earlier = rest.filter((part) => part.startsWith(PREVIOUS));
  const table = rest[earlier.length]?.split(".") ?? [];
  return {
    deploymentId,
    version: Number(version),
    changeId,
    self,
    ids: ids.split("."),
    quorum: Number(quorum),
    previous: earlier.map((part) => part.slice(PREVIOUS.length).split(".")),
    addresses: Object.fromEntries(table.map((entry) => entry.split("=") as [string, string])),
  };
}

// Within one deployment

/**
 * Ignores the version, so that the initial membership is the same one before and after its bootstrap
 * completes.
 */
export function isSameMembership(one: Membership, other: Membership): boolean {
  return one.deploymentId === other.deploymentId && one.changeId === other.changeId;
}

/**
 * True if `one` replaces `other`.
 *
 * Two clients that know the same servers by different addresses can bootstrap them at the same time. They
 * derive the same deployment id from the servers' incarnations, but different member ids. Without a
 * tie-break, A could keep one spelling and B the other indefinitely. So the ids that sort first count as
 * newer.
 *
 * They can also differ in their `quorum`, and then the smaller one wins. Otherwise the servers would never
 * agree on how many of them may fail.
 */
export function isNewer(one: Membership, other: Membership): boolean {
  const [ids, otherIds] = [one.ids.join(), other.ids.join()];
  const winsTie = ids === otherIds ? one.quorum < other.quorum : ids < otherIds;
  const isFirst = isSameMembership(one, other) && one.version === other.version && winsTie;
  return isFirst || (one.deploymentId === other.deploymentId && one.version > other.version);
}

/**
 * Returns what a client should write to a server that stores an older version of the membership. Undefined if
 * the server is up to date, belongs to another deployment, or is a non-member that differs only in the
 * tie-break. `ids` are the member ids under which the client knows that server.
 */
export function upgradeFor(
  stored: StoredMembership,
  membership: Membership,
  ids: readonly string[],
): StoredMembership | undefined {
  if (!isNewer(membership, stored)) return undefined;
  const isRespelled = isSameMembership(membership, stored) && membership.ids.join() !== stored.ids.join();
  if (!isRespelled) return { ...membership, self: stored.self };

  const self = ids.find((id) => membership.ids.includes(id));
  if (self !== undefined) return { ...membership, self };
  return stored.version < membership.version ? { ...stored, version: membership.version } : undefined;
}

/**
 * False until a client has seen the initial membership on all of its members. With one member, that is at
 * once.
 */
export function isBootstrapped({ version }: Membership): boolean {
  return version !== BOOTSTRAPPING;
}

/**
 * The number of votes that a lock needs.
 *
 * During a bootstrap that is all of them. Suppose one client bootstraps A, B, C while another bootstraps C,
 * D, E. With majorities, A and B could grant a lock that D and E grant too. But C stores only one membership,
 * so at most one of the two bootstraps gets all of its votes.
 */
export function quorumOf({ version, ids, quorum }: Membership): number {
  return version === BOOTSTRAPPING ? ids.length : quorum;
}

/**
 * True if a server's vote counts towards a quorum of `membership`.
 *
 * The server must store that very membership. If it stores a newer one, the client is out of date, and its
 * quorum may not overlap the current quorums. If it stores none, it has lost its data, and may have been
 * removed since.
 */
export function isVoter(membership: Membership, stored: StoredMembership | undefined): boolean {
  return stored !== undefined && isSameMembership(membership, stored) && stored.ids.includes(stored.self);
}

/**
 * Marks a bootstrap as complete if all members store its membership. `copies` are what the servers reported.
 */
export function completed(membership: Membership, copies: readonly StoredMembership[]): Membership {
  const areAll = copies.filter((each) => isVoter(membership, each)).length === membership.ids.length;
  return membership.version === BOOTSTRAPPING && areAll
    ? { ...membership, version: BOOTSTRAPPED }
    : membership;
}

/** A client's evidence that its membership is recent enough to install on an empty server. */
export interface InstallEvidence {
  /** The client holds a lease that a quorum of this membership has confirmed. */
  readonly holdsLease: boolean;
  /** The servers that have confirmed this membership since the client found the other server empty. */
  readonly confirmedBy: readonly string[];
  /** The empty server's quarantine is over. */
  readonly hasWaited: boolean;
}

/**
 * True if a client may install the membership on server `id`, which doesn't store it.
 *
 * The danger is reviving an old membership. Suppose a client sits idle while the deployment moves from A, B,
 * C to D, E, F, and the retired A and B are then wiped. If the client installed what it remembers on them,
 * they would form a second quorum. So the client needs recent evidence: a valid lease, or a fresh reply from
 * another member. Either is at most one reconfiguration step behind, and consecutive memberships overlap.
 */
export function mayInstall(
  membership: Membership,
  id: string,
  { holdsLease, confirmedBy, hasWaited }: InstallEvidence,
): boolean {
  // Only `change-servers` writes to a server that isn't a member.
  if (!membership.ids.includes(id)) return false;

  // Suppose an interrupted bootstrap of A and B reached only A. Since then B may have served another
  // deployment, granted locks and lost them. Installing on B completes the old bootstrap, so those locks must
  // have expired first.
  if (!isBootstrapped(membership) && !hasWaited) return false;

  return holdsLease || confirmedBy.some((other) => other !== id && membership.ids.includes(other));
}

// Between two deployments that share a server

/**
 * Ranks the memberships of two deployments. The result is positive if `one` wins, and 0 if neither does.
 *
 * A forced deployment beats an ordinary one, and a later forced one beats an earlier one, because an operator
 * has decided so. Otherwise the larger deployment wins. Suppose the deployment has grown from A to A, B, C.
 * Then A restarts empty, and a client whose stale list names only A bootstraps it. A bootstrap needs all of
 * its servers to be empty, so it is the deployment with fewer servers that is likely to be such an accident.
 */
export function precedence(one: Membership, other: Membership): number {
  return forcedAt(one) - forcedAt(other) || one.ids.length - other.ids.length;
}

/**
 * True if an operator forced the deployment of `one`, and the other deployment was forced earlier or not at
 * all.
 */
export function isForcedAfter(one: Membership, other: Membership): boolean {
  return one.deploymentId !== other.deploymentId && forcedAt(one) > forcedAt(other);
}

export function isForced(membership: Membership | undefined): boolean {
  return membership !== undefined && forcedAt(membership) > 0;
}

function forcedAt({ version }: Membership): number {
  return version < FIRST_FORCED_VERSION ? 0 : version;
}

/**
 * True if a client may reclaim its member `id`, which now stores another deployment's membership.
 *
 * In the example of {@link precedence}, clients of A, B, C reclaim A. If they didn't, the stale client would
 * keep taking locks on A that nobody else respects. Only the higher-ranking deployment may reclaim, or the
 * two would take the server from each other in turn. An unfinished bootstrap has no right to any server yet.
 */
export function mayReclaim(membership: Membership, id: string, stored: Membership | undefined): boolean {
  if (stored === undefined || stored.deploymentId === membership.deploymentId || !isBootstrapped(membership))
    return false;
  return membership.ids.includes(id) && precedence(membership, stored) > 0;
}

/**
 * The membership that a server stores after a client asks it to install `incoming`. Requests can arrive late,
 * so the server applies the rules itself: it accepts its first membership, a newer version, or a deployment
 * that may reclaim it. If `isReclaimed`, clients of the other deployment may still hold locks there.
 *
 * A server can't know that its own deployment has been abandoned, so the client passes the `leftover` that it
 * saw there. Only that very text is replaced. If the request is late, and the server's bootstrap has
 * completed meanwhile, it must not take the server from a live deployment.
 */
export function afterInstall(
  stored: string | undefined,
  incoming: string,
  leftover?: string,
): { readonly membership: string | undefined; readonly isReclaimed: boolean } {
  const [before, after] = [parseMembership(stored), parseMembership(incoming)];
  if (before === undefined || after === undefined)
    return { membership: before ? stored : incoming, isReclaimed: false };

  // The client may have read the server's id before `change-servers` corrected it. Writing that id back would
  // let two servers vote as one member again.
  if (isNewer(after, before) && !isSameMembership(after, before)) {
    return { membership: formatMembership({ ...after, self: before.self }), isReclaimed: false };
  }

  const isReclaimed = stored === leftover || mayReclaim(after, after.self, before);
  return { membership: isReclaimed || isNewer(after, before) ? incoming : stored, isReclaimed };
}
