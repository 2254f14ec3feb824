/**
 * What one client knows about its endpoints, and which membership it follows as a result. All functions are
 * pure; {@link observe} returns the next view.
 *
 * A deployment is a group of servers with one membership, and the clients that follow it. `membership.ts` has
 * the rules within one deployment, which follow Raft's membership changes (Ongaro 2014, chapter 4). This file
 * has the rules between deployments. They are needed because nobody configures a cluster id, as one does for
 * etcd: any client that finds all of its endpoints empty bootstraps a deployment.
 *
 * 1. Pause. An empty endpoint proves nothing until it has been empty for the bootstrap pause
 *    ({@link isWiped}).
 * 2. Join. A client joins a deployment only if no other one can hold a lock on its endpoints
 *    ({@link standingOf}).
 * 3. Pin. It then stays with that deployment until the deployment has ended ({@link mayPin},
 *    {@link hasEnded}).
 * 4. Repair. An empty or foreign member has no vote, and gets the membership installed
 *    ({@link membershipToInstall}).
 *
 * The fifth rule is in `split-brain.ts`: before an attempt wins, it briefly waits for members that
 * it hasn't heard from lately.
 * `test/exhaustive` runs these functions through every history of a small deployment.
 */
import { assert } from "./assert.js";
import {
  addressOf,
  brokenMembershipInvariantOf,
  completed,
  formerIds,
  memberAt,
  isVoter,
  isBootstrapped,
  isForcedAfter,
  isNewer,
  mayInstall,
  upgradeFor,
  precedence,
  quorumOf,
  mayReclaim,
  type Membership,
  type StoredMembership,
  type InstallEvidence,
} from "./membership.js";
import { instant, type Instant } from "./time.js";

/** The latest reply of an endpoint. */
export interface Reply {
  /** Undefined for an empty server. */
  readonly stored: StoredMembership | undefined;
  /** When the first request that got this reply was sent. */
  readonly firstAskedAt: Instant;
  /**
   * When the latest one was sent. The locker updates it in place for a voter, since every request confirms
   * it.
   */
  askedAt: Instant;
  /** When it first arrived. */
  readonly receivedAt: Instant;
  /** When the bootstrap pause of an empty server ends. */
  readonly pauseEndsAt: Instant;
}

export interface EndpointState {
  /** A short hash of its address. */
  readonly addressId: string;
  /** The member id that it last reported, and the address that the membership had for that id at the time. */
  readonly reported: { readonly id: string; readonly addressId: string } | undefined;
  readonly reply: Reply | undefined;
  /** True if a request has failed since the latest reply, so that a missing reply is not just late. */
  readonly hasFailed: boolean;
}

export interface View {
  readonly endpoints: readonly EndpointState[];
  /** The newest known membership of the deployment that the client follows, or would like to join. */
  readonly membership: Membership | undefined;
  /** True once joining is final. From then on, it doesn't matter which deployment a spare stores. */
  readonly isPinned: boolean;
}

type Endpoints = View["endpoints"];

/** What an endpoint is to one deployment. */
export type Standing =
  | "member"
  /** Silent, and probably a member under another address. */
  | "presumed-member"
  /** Silent, and was removed from the membership. */
  | "removed"
  /** Has replied, and no other live deployment uses it. */
  | "unused"
  /** Silent, so another deployment may be using it. */
  | "silent"
  /** Its reply predates what the client has learned since, so it must be asked again. */
  | "stale"
  /** Empty, but not yet for the whole pause. */
  | "wiped"
  /** Belongs to another live deployment. */
  | "foreign";

export function initialView(addressIds: readonly string[]): View {
  const unknown = { reported: undefined, reply: undefined, hasFailed: false };
  const endpoints = addressIds.map((addressId) => ({ addressId, ...unknown }));
  return { endpoints, membership: undefined, isPinned: false };
}

/** The view after endpoint number `index` has replied, or has failed to. */
export function observe(view: View, index: number, event: Reply | "failed", holdsLease: boolean): View {
  const change = event === "failed" ? { hasFailed: true } : { reply: event, hasFailed: false };
  let endpoints: Endpoints = view.endpoints.with(index, { ...endpointAt(view, index), ...change });

  const previous = view.membership;
  const current = previous && !hasEnded(previous, endpoints, holdsLease) ? previous : undefined;
  // Even if it isn't pinned, a holder must stay: it may be the only one left who can repair its deployment.
  const stays = current !== undefined && (view.isPinned || holdsLease);
  const membership = stays ? newestOf(current, endpoints) : bestCandidate(current, endpoints);
  if (membership === undefined) return { endpoints, membership, isPinned: false };

  endpoints = endpoints.map((each, _, all) =>
    withoutLostId(membership, withReportedId(membership, each, all), all),
  );
  return { endpoints, membership, isPinned: (stays && view.isPinned) || mayPin(membership, endpoints) };
}

/**
 * The invariant that a view breaks, or the step that led to it, if there is one. The locker checks every
 * step.
 */
export function brokenInvariantOf(before: View, view: View, holdsLease: boolean): string | undefined {
  const { membership, endpoints, isPinned } = view;

  const joined = before.isPinned ? before.membership : undefined;
  // The member ids that the endpoints reported before the step are those of the deployment that was joined.
  const judged = before.endpoints.map((each, index) => ({ ...each, reply: endpointAt(view, index).reply }));
  if (joined !== undefined && !hasEnded(joined, judged, holdsLease)) {
    if (!isPinned || membership?.deploymentId !== joined.deploymentId)
      return "a client stays with its deployment until that has ended";
    if (membership.version < joined.version) return "a membership never goes back to an older version";
  }

  if (membership === undefined) return isPinned ? "a pinned client has a membership" : undefined;
  if (storedOf(membership, endpoints).some(({ version }) => version > membership.version)) {
    return "a client follows the newest membership that it has seen";
  }
  if (endpoints.some((each) => isVoter(membership, each.reply?.stored) && isKnownSpare(view, each))) {
    return "no voter counts as a spare";
  }
  const voters = endpoints.filter((each) => hasVote(membership, each, endpoints));
  if (new Set(voters.map(({ reply }) => reply?.stored?.self)).size < voters.length) {
    return "no two servers vote as the same member";
  }
  return brokenMembershipInvariantOf(membership);
}

// Rule 1: pause

/**
 * True for a server that has been empty for less than the bootstrap pause. It may be new, or may just have
 * lost its data.
 *
 * Suppose A is the only member and restarts under a lease, and B was once bootstrapped on its own. To a new
 * client with A and B, A looks unused, so the client would join B's deployment and get the same lock. The
 * holder installs the membership on A again in less than the pause, and then the new client sees both
 * deployments.
 */
export function isWiped({ reply }: EndpointState): boolean {
  return reply !== undefined && reply.stored === undefined && reply.askedAt < reply.pauseEndsAt;
}

export function isEmpty({ reply }: EndpointState): boolean {
  return reply !== undefined && reply.stored === undefined;
}

/** True if only the pause keeps the client from joining a deployment, or from leaving one. */
export function awaitsPause(view: View, holdsLease: boolean): boolean {
  if (!view.endpoints.some(isWiped)) return false;
  const later = afterAskingAgain(view, holdsLease);
  return later.membership?.deploymentId !== view.membership?.deploymentId || mayLock(later) !== mayLock(view);
}

/**
 * The view that the client will have after the pause, if every endpoint then gives the same reply as before.
 */
export function afterAskingAgain(view: View, holdsLease: boolean): View {
  const askedAt = instant(Infinity);
  return view.endpoints.reduce(
    (later, { reply }, index) =>
      reply === undefined ? later : observe(later, index, { ...reply, askedAt }, holdsLease),
    view,
  );
}

// Rule 2: join

export function mayLock({ membership, endpoints, isPinned }: View): boolean {
  return isPinned || (membership !== undefined && mayJoin(membership, endpoints));
}

/**
 * Suppose A is in use, and someone has bootstrapped B and C as a test. A new client with A, B and C hears
 * from B and C first, which are a quorum of their own deployment. If it locked there at once, it could get a
 * key that is held on A.
 */
function mayJoin(membership: Membership, endpoints: Endpoints): boolean {
  const isBlocked = endpoints.some((each) => isObstacle(standingOf(membership, each, endpoints)));
  return !isBlocked && !isOverruled(membership, endpoints);
}

function isObstacle(standing: Standing): boolean {
  switch (standing) {
    // A member can't block joining. Attempts look for its locks, whichever deployment it stores (the fifth
    // rule).
    case "member":
    case "presumed-member":
    case "removed":
    case "unused":
      return false;
    case "silent":
    case "stale":
    case "wiped":
    case "foreign":
      return true;
  }
}

export function standingOf(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): Standing {
  if (mayHaveMovedAway(membership, endpoint, endpoints)) return "stale";
  if (isMember(membership, endpoint, endpoints)) return "member";

  if (endpoint.reply === undefined) {
    if (wasRemoved(membership, endpoint)) return "removed";
    return maySilentOnesBeMembers(membership, endpoints) ? "presumed-member" : "silent";
  }

  if (isWiped(endpoint)) return "wiped";
  if (isForeign(membership, endpoint, endpoints)) return "foreign";
  return isStale(membership, endpoint.reply, endpoints) ? "stale" : "unused";
}

/**
 * True if another endpoint has reported this one's id since it was last asked.
 *
 * Suppose A and B belong to different deployments, so a client with both is refused. They swap addresses, and
 * only B replies again. If its old reply still stood for the other address, the client would see B's
 * deployment everywhere, and get a key that is held on A.
 */
function mayHaveMovedAway(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): boolean {
  const id = storedIdIn(membership, endpoint);
  const askedAt = endpoint.reply?.askedAt ?? Infinity;
  const isLater = ({ reply }: EndpointState): boolean => reply !== undefined && reply.firstAskedAt > askedAt;
  return (
    id !== undefined && endpoints.some((other) => isLater(other) && storedIdIn(membership, other) === id)
  );
}

/** Endpoint lists still name a dead server for a while after its removal. */
function wasRemoved(membership: Membership, endpoint: EndpointState): boolean {
  return formerIdAt(membership, endpoint) !== undefined;
}

/** If several former members had the endpoint's address, the one that was removed last. */
function formerIdAt(membership: Membership, { addressId }: EndpointState): string | undefined {
  return formerIds(membership).findLast((id) => addressOf(membership, id) === addressId);
}

/**
 * A client that knows A, B and C by other addresses learns their member ids from their replies. If C is down,
 * the client can't recognize its endpoint, and waiting for it would let one dead server of three stop every
 * new process. So silent endpoints are presumed to be members if the membership has that many members that no
 * endpoint accounts for.
 *
 * The presumption is wrong for a client that lists A, B and X, where X is silent and serves another
 * deployment. No client can distinguish the two situations. Clients with that same list still exclude each
 * other, because each needs a majority of it.
 */
function maySilentOnesBeMembers(membership: Membership, endpoints: Endpoints): boolean {
  const others = endpoints.filter((each) => !isMember(membership, each, endpoints));
  const silent = others.filter((each) => each.reply === undefined && !wasRemoved(membership, each));

  // The members of the previous membership count too. Otherwise, removing the dead C would permanently stop a
  // client that lists C under another address.
  const recent = new Set([...membership.ids, ...(membership.previous.at(-1) ?? [])]);
  for (const each of endpoints) {
    const id = idIn(membership, each, endpoints);
    if (!recent.delete(id)) recent.delete(formerIdAt(membership, each) ?? id);
  }
  const unaccounted = recent.size;

  // While it is bootstrapping, a deployment needs all of its members anyway.
  return isBootstrapped(membership) && silent.length <= unaccounted;
}

/** True if the server belongs to another deployment that can still grant locks. */
export function isForeign(membership: Membership, { reply }: EndpointState, endpoints: Endpoints): boolean {
  const stored = reply?.stored;
  return (
    stored !== undefined && stored.deploymentId !== membership.deploymentId && !isAbandoned(stored, endpoints)
  );
}

/**
 * An endpoint only counts as unused if it was asked after the client had heard of the deployment.
 *
 * Suppose two clients list A and B, and both servers are bootstrapped separately while requests are under
 * way. One client finds A empty and then B in use, and the other finds B empty and then A in use. Each would
 * join a different deployment. If each asks the empty server again, at least one of them sees both.
 */
function isStale({ deploymentId }: Membership, reply: Reply, endpoints: Endpoints): boolean {
  if (reply.stored?.deploymentId === deploymentId) return false;
  const heardAt = endpoints.flatMap((each) =>
    each.reply?.stored?.deploymentId === deploymentId ? [each.reply.receivedAt] : [],
  );
  return heardAt.length > 0 && heardAt.every((at) => reply.askedAt < at);
}

/** The deployment that the client may join. If there is none, the most plausible one, for error messages. */
function bestCandidate(current: Membership | undefined, endpoints: Endpoints): Membership | undefined {
  const candidates = [current, ...endpoints.map(({ reply }) => reply?.stored)]
    .flatMap((each) => (each === undefined ? [] : [newestOf(each, endpoints)]))
    .filter((each) => !isAbandoned(each, endpoints));

  const joinable = (each: Membership): number => Number(mayJoin(each, endpoints));
  const support = (each: Membership): number => storedOf(each, endpoints).length;
  const ranked = candidates.sort(
    (a, b) => joinable(b) - joinable(a) || precedence(b, a) || support(b) - support(a),
  );
  return ranked[0];
}

// Rule 3: pin

/**
 * Without the pin, someone who tries out B alone would stop every client of A that also lists B. But joining
 * must not become final on a guess, or a wrong guess would be a split brain for as long as the process lives.
 */
function mayPin(membership: Membership, endpoints: Endpoints): boolean {
  const isSettled = (endpoint: EndpointState): boolean => {
    const standing = standingOf(membership, endpoint, endpoints);
    // A removed server may be slow instead of dead, and a stale client may have bootstrapped it again.
    return standing === "removed" ? endpoint.hasFailed : standing !== "presumed-member";
  };
  return mayJoin(membership, endpoints) && endpoints.every(isSettled);
}

/** A client whose deployment has ended starts over, like a new process. */
function hasEnded(membership: Membership, endpoints: Endpoints, holdsLease: boolean): boolean {
  if (isAbandoned(membership, endpoints) || isOverruled(membership, endpoints)) return true;
  // One copy is enough to repair the members, and a lease holder has one.
  if (holdsLease || storedOf(membership, endpoints).length > 0) return false;
  return lacksQuorumWithout(membership, endpoints, (each) => each.reply !== undefined && !isWiped(each));
}

/**
 * True if other deployments have so many of its members that no quorum is left.
 *
 * A failed bootstrap takes no server from a deployment that was in use. Suppose A, B and C are wiped under a
 * lease. The holder repairs A, while a new client bootstraps B and C. That bootstrap can never complete
 * without A. If it still counted, each deployment would have ended the other, and no client would follow or
 * repair either of them.
 */
export function isAbandoned(membership: Membership, endpoints: Endpoints): boolean {
  const isTaken = ({ reply }: EndpointState): boolean =>
    reply?.stored !== undefined &&
    reply.stored.deploymentId !== membership.deploymentId &&
    !(isBootstrapped(membership) && isFailedBootstrap(reply.stored, endpoints));
  return lacksQuorumWithout(membership, endpoints, isTaken);
}

/**
 * True for a bootstrap that is not known to have completed, and has lost one of its servers to another
 * deployment.
 */
function isFailedBootstrap(stored: Membership, endpoints: Endpoints): boolean {
  return !isBootstrapped(newestOf(stored, endpoints)) && isAbandoned(stored, endpoints);
}

/** True if an operator has forced a new deployment on one of its members. */
function isOverruled(membership: Membership, endpoints: Endpoints): boolean {
  return endpoints.some((each) => {
    const stored = each.reply?.stored;
    return stored !== undefined && isForcedAfter(stored, membership) && isMember(membership, each, endpoints);
  });
}

function lacksQuorumWithout(
  membership: Membership,
  endpoints: Endpoints,
  isGone: (endpoint: EndpointState) => boolean,
): boolean {
  const gone = endpoints.filter((each) => isGone(each) && isMember(membership, each, endpoints));
  return membership.ids.length - gone.length < quorumOf(membership);
}

// Rule 4: repair

/**
 * What the client should write to endpoint number `index`; undefined if nothing is needed, or if the client
 * has no right to. Suppose A restarts empty, and a client that lists only A bootstraps it. If nobody
 * reclaimed A, locks would stop when B dies later, although A and C are running.
 */
export function membershipToInstall(
  view: View,
  index: number,
  { holdsLease, hasWaited }: Omit<InstallEvidence, "confirmedBy">,
): StoredMembership | undefined {
  const { membership, endpoints } = view;
  const endpoint = endpointAt(view, index);
  if (membership === undefined || endpoint.reply === undefined) return undefined;
  if (!(holdsLease || mayLock(view)) || !isOutdated(membership, endpoint, endpoints)) return undefined;

  const { stored, firstAskedAt } = endpoint.reply;
  const id = idIn(membership, endpoint, endpoints);
  const newer = stored && upgradeFor(stored, membership, [endpoint.addressId, id]);
  if (newer !== undefined) return newer;
  if (isClaimedBySpares(membership, endpoint, endpoints)) return undefined;

  const hasConfirmedSince = ({ reply }: EndpointState): boolean =>
    reply !== undefined && isVoter(membership, reply.stored) && reply.askedAt >= firstAskedAt;
  const confirmedBy = endpoints.filter(hasConfirmedSince).map((each) => idIn(membership, each, endpoints));
  return mayInstall(membership, id, { holdsLease, hasWaited, confirmedBy })
    ? { ...membership, self: id }
    : undefined;
}

/**
 * True if our non-members alone are a quorum of a deployment that may reclaim this server.
 *
 * Suppose A is the only member, B and C are spares, and A restarts while a holder is cut off. Another client
 * bootstraps all three. Then A restarts again, and the holder comes back. If it repaired A, it could renew
 * its lease there for longer than the startup wait of B and C, which are a quorum without A.
 */
function isClaimedBySpares(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): boolean {
  const spares = endpoints.filter((each) => !isMember(membership, each, endpoints));
  return spares
    .flatMap(({ reply }) => reply?.stored ?? [])
    .some(
      (other) => mayReclaim(other, idIn(other, endpoint, endpoints), membership) && hasQuorum(other, spares),
    );
}

/** True if the server should store the client's membership, and stores nothing or something else. */
export function isOutdated(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): boolean {
  if (endpoint.reply === undefined) return false;
  const { stored } = endpoint.reply;
  const id = idIn(membership, endpoint, endpoints);
  if (stored === undefined) return membership.ids.includes(id);

  if (
    isBootstrapped(membership) &&
    membership.ids.includes(id) &&
    isLeftover(membership, endpoint, endpoints)
  ) {
    // A server of a failed bootstrap is as good as empty, and there may be no quorum without it.
    return isFailedBootstrap(stored, endpoints) || hasQuorum(membership, endpoints);
  }
  // Without a quorum we may be the remains of an old deployment, and must not take a server from a live one.
  if (mayReclaim(membership, id, stored)) return hasQuorum(membership, endpoints);
  return upgradeFor(stored, membership, [endpoint.addressId, id]) !== undefined;
}

/**
 * True if the server stores another deployment, which has been abandoned. No client follows that deployment,
 * so none would ever repair the server. If it is one of our members, we take it back, however the two
 * deployments rank.
 */
export function isLeftover(membership: Membership, { reply }: EndpointState, endpoints: Endpoints): boolean {
  const stored = reply?.stored;
  if (stored === undefined || stored.deploymentId === membership.deploymentId) return false;
  return isAbandoned(newestOf(stored, endpoints), endpoints);
}

export function hasQuorum(membership: Membership, endpoints: Endpoints): boolean {
  return endpoints.filter((each) => hasVote(membership, each, endpoints)).length >= quorumOf(membership);
}

// Endpoints and members

/**
 * True if the endpoint has replied, is no member, and doesn't keep the client from joining. It then only
 * matters for the majority of the list (`QuorumRule` in `quorum.ts`).
 */
export function isKnownSpare({ membership, endpoints, isPinned }: View, endpoint: EndpointState): boolean {
  if (membership === undefined || !isBootstrapped(membership) || endpoint.reply === undefined) return false;
  if (isMember(membership, endpoint, endpoints)) return false;
  return isPinned || !isObstacle(standingOf(membership, endpoint, endpoints));
}

/**
 * The indexes of the endpoints that are known not to be members, if the endpoint list is certain to differ
 * from the membership. Otherwise undefined. An endpoint that is silent or wiped may be a member under an
 * alias.
 */
export function listMismatchOf({ membership, endpoints }: View): readonly number[] | undefined {
  if (membership === undefined || !isBootstrapped(membership)) return undefined;

  const others = endpoints.filter((each) => !isMember(membership, each, endpoints));
  const areAllIdentified = endpoints.length - others.length >= membership.ids.length;
  const isKnownNonMember = (each: EndpointState): boolean =>
    areAllIdentified || (each.reply !== undefined && !isWiped(each)) || wasRemoved(membership, each);
  const nonMembers = others.filter(isKnownNonMember);

  const differs = nonMembers.length > 0 || endpoints.length !== membership.ids.length;
  return differs ? nonMembers.map((each) => endpoints.indexOf(each)) : undefined;
}

/**
 * True for a member that the membership expects at another address. If it restarts empty, a new client can't
 * repair it. That doesn't matter for the only member, which would be bootstrapped again.
 */
export function hasMoved(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): boolean {
  // An address change is the only way to become a twin.
  if (isTwin(membership, endpoint, endpoints)) return true;
  if (!isBootstrapped(membership) || membership.ids.length === 1) return false;
  const id = idIn(membership, endpoint, endpoints);
  return membership.ids.includes(id) && addressOf(membership, id) !== endpoint.addressId;
}

/**
 * True for an empty server that is neither a known member nor a removed one. It may be a member that has
 * moved.
 */
export function isUnrecognized(
  membership: Membership,
  endpoint: EndpointState,
  endpoints: Endpoints,
): boolean {
  return isEmpty(endpoint) && !isMember(membership, endpoint, endpoints) && !wasRemoved(membership, endpoint);
}

export function isMember(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): boolean {
  return (
    isVoter(membership, endpoint.reply?.stored) ||
    membership.ids.includes(idIn(membership, endpoint, endpoints))
  );
}

/** True if the endpoint's vote counts. */
export function hasVote(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): boolean {
  return isVoter(membership, endpoint.reply?.stored) && !isTwin(membership, endpoint, endpoints);
}

/**
 * True if another endpoint reports the same member id, and has the better claim to it. A twin has no vote.
 *
 * Suppose the members are A, B and C, and an empty server X takes over A's address. A client that can't reach
 * A at its new address takes X for A, and installs the membership on it. Now four servers vote, and two votes
 * are a quorum: A and B could grant a lock that X and C grant too. So clients that reach both count only one
 * of them, and the same one. `change-servers` then gives the twin another id.
 */
export function isTwin(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): boolean {
  const id = storedIdIn(membership, endpoint);
  if (id === undefined) return false;

  // The reply of an endpoint that has failed since may be from before the server moved to the other endpoint.
  const claim = ({ hasFailed, addressId }: EndpointState): number =>
    (hasFailed ? 0 : 2) + (addressId === addressOf(membership, id) ? 1 : 0);
  const isStronger = (other: EndpointState): boolean =>
    claim(other) > claim(endpoint) ||
    (claim(other) === claim(endpoint) && other.addressId < endpoint.addressId);
  return endpoints.some((other) => storedIdIn(membership, other) === id && isStronger(other));
}

/**
 * The id of an endpoint in a deployment. A server that stores the deployment reports its id. Any other server
 * is taken for the member that it was before, or for the member that is expected at its address, unless a
 * second endpoint has reported that id. Otherwise the membership could be installed on both, and one member
 * would vote twice. A server that is no member gets a placeholder.
 */
export function idIn(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): string {
  const stored = storedIdIn(membership, endpoint);
  if (stored !== undefined && !isTwin(membership, endpoint, endpoints)) return stored;

  const claimOf = (each: EndpointState): string | undefined =>
    storedIdIn(membership, each) ?? rememberedIdIn(membership, each);
  const isFree = (id: string | undefined): boolean =>
    id !== undefined && !endpoints.some((other) => other !== endpoint && claimOf(other) === id);
  const candidates = [rememberedIdIn(membership, endpoint), memberAt(membership, endpoint.addressId)];
  return candidates.find(isFree) ?? placeholderFor(membership, endpoint, endpoints);
}

function storedIdIn({ deploymentId }: Membership, { reply }: EndpointState): string | undefined {
  return reply?.stored?.deploymentId === deploymentId ? reply.stored.self : undefined;
}

/**
 * The member that an endpoint was when it last reported an id. That says nothing once `change-servers` has
 * removed the member, or has recorded another address for it. Suppose A is replaced by a new server at the
 * same address, and A's host comes back empty under an alias. A client that went by A's old address would
 * give it the new server's id.
 */
function rememberedIdIn(membership: Membership, { reported }: EndpointState): string | undefined {
  if (reported === undefined || formerIds(membership).includes(reported.id)) return undefined;
  const isElsewhere =
    membership.ids.includes(reported.id) && addressOf(membership, reported.id) !== reported.addressId;
  return isElsewhere ? undefined : memberAt(membership, reported.addressId);
}

/** An id that no other server has, or has had. */
function placeholderFor(membership: Membership, { addressId }: EndpointState, endpoints: Endpoints): string {
  const stored = endpoints.map((each) => storedIdIn(membership, each));
  const taken = new Set([...membership.ids, ...formerIds(membership), ...stored]);
  let id = addressId;
  while (taken.has(id)) id += "~";
  return id;
}

export function endpointAt({ endpoints }: View, index: number): EndpointState {
  const endpoint = endpoints[index];
  assert(endpoint !== undefined, "a view has a state for each endpoint");
  return endpoint;
}

/**
 * An id from another deployment is better than none, unless a second endpoint has it. If the client comes to
 * follow that deployment after the server has lost its data, it must still be able to recognize and repair
 * the server.
 */
function withReportedId(
  { deploymentId }: Membership,
  endpoint: EndpointState,
  endpoints: Endpoints,
): EndpointState {
  const stored = endpoint.reply?.stored;
  if (stored === undefined) return endpoint;
  const isUnclaimed =
    endpoint.reported === undefined && endpoints.every(({ reported }) => reported?.id !== stored.self);
  return stored.deploymentId === deploymentId || isUnclaimed
    ? { ...endpoint, reported: { id: stored.self, addressId: addressOf(stored, stored.self) } }
    : endpoint;
}

/**
 * An endpoint forgets its id once the member has turned up at another one. Otherwise, if that member then
 * restarted empty, a lease holder would remember it at two addresses and repair neither, and a new client
 * would bootstrap both servers.
 */
function withoutLostId(membership: Membership, endpoint: EndpointState, endpoints: Endpoints): EndpointState {
  const id =
    storedIdIn(membership, endpoint) === undefined ? rememberedIdIn(membership, endpoint) : undefined;
  const isElsewhere = id !== undefined && endpoints.some((other) => storedIdIn(membership, other) === id);
  if (isElsewhere) return { ...endpoint, reported: undefined };
  if (!mayHaveMovedAway(membership, endpoint, endpoints)) return endpoint;

  // No new reply will correct the old one, which would otherwise claim the id again as soon as the member is
  // empty.
  return { ...endpoint, reported: undefined, reply: endpoint.hasFailed ? undefined : endpoint.reply };
}

/** The copies of this deployment's membership that the endpoints store, in any version. */
function storedOf({ deploymentId }: Membership, endpoints: Endpoints): readonly StoredMembership[] {
  return endpoints.flatMap(({ reply }) =>
    reply?.stored?.deploymentId === deploymentId ? [reply.stored] : [],
  );
}

function newestOf(membership: Membership, endpoints: Endpoints): Membership {
  const copies = storedOf(membership, endpoints);
  const newest = copies.reduce<Membership>((best, each) => (isNewer(each, best) ? each : best), membership);
  return completed(newest, copies);
}
