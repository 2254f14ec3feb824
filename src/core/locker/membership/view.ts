/**
 * One locker's view of its endpoints: which membership it follows, and whose votes count.
 *
 * The rules, each with the scenario that it prevents, are pure functions in `protocol/membership-view.ts`.
 * They are too slow to run for every lock, so this class runs them when a reply brings news, and caches the
 * results.
 *
 * Invariants:
 *
 * 1. Only `#publish` replaces the view, and it recomputes every cached field.
 * 2. Without a membership, nobody votes, no endpoint is a spare, and no lock is granted.
 * 3. No voter is a spare.
 * 4. No endpoint is both `outdated` and `foreign`: a foreign member that we may reclaim counts as outdated.
 * 5. `quorumConfig` is replaced only when it changes, so running attempts can compare it by identity.
 * 6. While `brokenInvariant` is set, no lock is granted and no membership is installed.
 */
import * as rules from "../../protocol/membership-view.js";
import type { EndpointState, Reply, View } from "../../protocol/membership-view.js";
import {
  formatMembership,
  isBootstrapped,
  isSameMembership,
  parseMembership,
  quorumOf,
  type Membership,
  type InstallEvidence,
} from "../../protocol/membership.js";
import { majority, type QuorumRule } from "../../protocol/quorum.js";
import { MAX_INSTALL_MS } from "../../protocol/split-brain.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import {
  add,
  difference,
  has,
  intersection,
  NO_ENDPOINTS,
  type EndpointSet,
} from "../endpoint/endpoint-set.js";

/** The membership and quorum under which votes are counted. */
export interface QuorumConfig extends QuorumRule {
  /**
   * Undefined until a backend has reported one. Until then, `size` and `quorum` follow from the endpoint
   * list.
   */
  readonly membership: Membership | undefined;
  /** The number of members, including any that this locker doesn't list. */
  readonly size: number;
  /** The number of endpoints that aren't known to be spares. */
  readonly possibleMembers: number;
  /** The endpoints that have no vote, because another one reports the same member id. */
  readonly twins: EndpointSet;
}

export class MembershipView {
  quorumConfig: QuorumConfig;
  /**
   * True if this locker may join the deployment, or is already pinned to it (rules 2 and 3 in
   * `protocol/membership-view.ts`). No lock is granted while it is false. A second deployment that appears
   * after the pin is caught by each attempt instead (`vote/split-brain-check.ts`).
   */
  isSplitBrainRuledOut = false;
  /** The members that store the current membership. Only their votes count. */
  voters: EndpointSet = NO_ENDPOINTS;
  /**
   * The members that need the membership installed: they are empty, store an older version, or may be
   * reclaimed.
   */
  outdated: EndpointSet = NO_ENDPOINTS;
  /** The endpoints that serve another deployment, while this locker carries on with its own. */
  foreign: EndpointSet = NO_ENDPOINTS;
  /**
   * The endpoints that looked unused before we heard of the deployment. They must reply again before we join
   * it.
   */
  stale: EndpointSet = NO_ENDPOINTS;
  /** The members that the membership expects at other addresses than this locker uses. */
  moved: EndpointSet = NO_ENDPOINTS;
  /**
   * The indexes of the endpoints that are not members; undefined while the endpoint list matches the
   * membership.
   */
  listMismatch: readonly number[] | undefined;
  /** Recorded instead of thrown, because a bug in this library must not crash the application. */
  brokenInvariant: string | undefined;
  #view: View;
  readonly #listMajority: number;
  readonly #ownQuorum: number;
  readonly #holdsLease: () => boolean;
  readonly #onBroken: ((invariant: string) => void) | undefined;

  /**
   * `holdsLease` returns true while the locker holds a valid lease, which is evidence that its membership is
   * recent.
   */
  constructor(
    addressIds: readonly string[],
    quorum: number,
    holdsLease: () => boolean,
    onBroken?: (invariant: string) => void,
  ) {
    this.#view = rules.initialView(addressIds);
    this.#ownQuorum = quorum;
    this.#listMajority = majority(addressIds.length);
    this.#holdsLease = holdsLease;
    this.#onBroken = onBroken;
    this.quorumConfig = this.#currentQuorumConfig();
  }

  // Events

  /**
   * Records an endpoint's first reply, or a reply with changed metadata. `text` is the membership that it
   * stores.
   */
  update(
    index: number,
    text: string | undefined,
    times: Pick<Reply, "askedAt" | "receivedAt" | "pauseEndsAt">,
  ): void {
    this.#observe(index, { stored: parseMembership(text), firstAskedAt: times.askedAt, ...times });
  }

  /** Records a reply with unchanged metadata. Nearly every reply takes this path. */
  confirm(index: number, askedAt: Instant): void {
    const reply = this.#endpoint(index).reply as Reply;
    if (askedAt < reply.askedAt) return;

    // The same reply can change the outcome of the rules in three cases: an empty server may have served its
    // pause, a stale reply may have become fresh, and a failed endpoint is back.
    if (reply.stored === undefined || this.isStale(index) || this.#endpoint(index).hasFailed)
      this.#observe(index, { ...reply, askedAt });
    else reply.askedAt = askedAt;
  }

  /** Records that a request to the endpoint has failed. */
  failed(index: number): void {
    if (!this.#endpoint(index).hasFailed) this.#observe(index, "failed");
  }

  #observe(index: number, event: Reply | "failed"): void {
    this.#publish(rules.observe(this.#view, index, event, this.#holdsLease()));
  }

  #publish(view: View): void {
    this.brokenInvariant = rules.brokenInvariantOf(this.#view, view, this.#holdsLease());
    this.#view = view;
    if (this.brokenInvariant !== undefined) this.#onBroken?.(this.brokenInvariant);

    const isSound = this.brokenInvariant === undefined;
    this.isSplitBrainRuledOut = isSound && rules.mayLock(view);
    this.voters = this.#matching(rules.hasVote);
    this.outdated = isSound ? this.#matching(rules.isOutdated) : NO_ENDPOINTS;
    this.stale = view.isPinned ? NO_ENDPOINTS : this.#matching(hasStaleReply);
    this.moved = this.#matching(rules.hasMoved);
    this.listMismatch = rules.listMismatchOf(view);

    // A client that is neither pinned nor holds a lease doesn't carry on next to another deployment. It gets
    // an error.
    const carriesOn = view.isPinned || this.#holdsLease();
    this.foreign = carriesOn ? difference(this.#matching(rules.isForeign), this.outdated) : NO_ENDPOINTS;

    const next = this.#currentQuorumConfig();
    if (!isSameQuorumConfig(next, this.quorumConfig)) this.quorumConfig = next;
  }

  #currentQuorumConfig(): QuorumConfig {
    const { membership, endpoints } = this.#view;
    const isSpare = endpoints.map((each) => rules.isKnownSpare(this.#view, each));
    return {
      membership,
      size: membership?.ids.length ?? endpoints.length,
      quorum: membership === undefined ? this.#ownQuorum : quorumOf(membership),
      listMajority: this.#listMajority,
      isSpare,
      possibleMembers: isSpare.filter((each) => !each).length,
      twins: this.#matching(rules.isTwin),
    };
  }

  /** The endpoints that satisfy a rule under the current membership. Empty while there is no membership. */
  #matching(
    rule: (membership: Membership, endpoint: EndpointState, all: View["endpoints"]) => boolean,
  ): EndpointSet {
    const { membership, endpoints } = this.#view;
    return membership === undefined ? NO_ENDPOINTS : this.#where((each) => rule(membership, each, endpoints));
  }

  #where(test: (endpoint: EndpointState) => boolean): EndpointSet {
    return this.#view.endpoints.reduce(
      (set, each, index) => (test(each) ? add(set, index) : set),
      NO_ENDPOINTS,
    );
  }

  #endpoint(index: number): EndpointState {
    return rules.endpointAt(this.#view, index);
  }

  // Questions about one endpoint

  /** The endpoint's member id in the current membership. */
  idOf(index: number): string {
    const { membership, endpoints } = this.#view;
    const endpoint = this.#endpoint(index);
    return membership ? rules.idIn(membership, endpoint, endpoints) : endpoint.addressId;
  }

  /** The member id that follows from the address. The membership may know the server by a different id. */
  addressIdOf(index: number): string {
    return this.#endpoint(index).addressId;
  }

  /** The id of the deployment that the endpoint stores. */
  deploymentOf(index: number): string | undefined {
    return this.#endpoint(index).reply?.stored?.deploymentId;
  }

  /** True if the endpoint stores the membership that this locker follows, whether or not it is a member. */
  isCurrent(index: number): boolean {
    const { membership } = this.#view;
    const stored = this.#endpoint(index).reply?.stored;
    return membership !== undefined && stored !== undefined && isSameMembership(membership, stored);
  }

  /** While no membership is known, every endpoint counts as a member. */
  isMember(index: number): boolean {
    const { membership, endpoints } = this.#view;
    return membership === undefined || rules.isMember(membership, this.#endpoint(index), endpoints);
  }

  isTwin(index: number): boolean {
    return has(this.quorumConfig.twins, index);
  }

  isStale(index: number): boolean {
    return has(this.stale, index);
  }

  hasAnswered(index: number): boolean {
    return this.#endpoint(index).reply !== undefined;
  }

  /** True if the endpoint has replied, and stores no membership. */
  isEmpty(index: number): boolean {
    return rules.isEmpty(this.#endpoint(index));
  }

  /** True if the endpoint stores another deployment, which has lost its quorum. */
  isLeftover(index: number): boolean {
    const { membership, endpoints } = this.#view;
    return membership !== undefined && rules.isLeftover(membership, this.#endpoint(index), endpoints);
  }

  /** True if the endpoint belongs to another deployment that can still grant locks. */
  isForeign(index: number): boolean {
    const { membership, endpoints } = this.#view;
    return membership !== undefined && rules.isForeign(membership, this.#endpoint(index), endpoints);
  }

  /** True for a member that is empty, or that a client with a stale endpoint list has bootstrapped again. */
  hasLostData(index: number): boolean {
    return (
      has(this.outdated, index) && this.deploymentOf(index) !== this.quorumConfig.membership?.deploymentId
    );
  }

  /** True if the endpoint has confirmed the current membership to a request sent in the last `withinMs`. */
  wasConfirmed(index: number, now: Instant, withinMs: number): boolean {
    const { reply } = this.#endpoint(index);
    return has(this.voters, index) && reply !== undefined && elapsedMs(reply.askedAt, now) < withinMs;
  }

  /**
   * The age of the latest reply that showed which membership the endpoint stores. Infinity if there has been
   * none.
   */
  replyAgeMs(index: number, now: Instant): number {
    const { reply } = this.#endpoint(index);
    return reply === undefined ? Infinity : elapsedMs(reply.askedAt, now);
  }

  /**
   * The formatted membership to install on the endpoint. Undefined if it needs none, or if we may not install
   * one.
   */
  membershipToInstall(index: number, { hasWaited }: Pick<InstallEvidence, "hasWaited">): string | undefined {
    if (this.brokenInvariant !== undefined) return undefined;
    const stored = rules.membershipToInstall(this.#view, index, {
      holdsLease: this.#holdsLease(),
      hasWaited,
    });
    return stored && formatMembership(stored);
  }

  // Questions about all endpoints

  get ids(): readonly string[] {
    return this.#view.endpoints.map((_, index) => this.idOf(index));
  }

  /** The empty endpoints that may be members under other addresses. */
  get unrecognized(): EndpointSet {
    return this.#matching(rules.isUnrecognized);
  }

  /** A stale reply doesn't count, since its endpoint has to be asked again. */
  get haveAllAnswered(): boolean {
    return this.stale === NO_ENDPOINTS && this.#view.endpoints.every(({ reply }) => reply !== undefined);
  }

  get areAllEmpty(): boolean {
    return this.#view.endpoints.every(rules.isEmpty);
  }

  /** True if a bootstrap has started, and is not known to have reached all of its members. */
  get isBootstrapping(): boolean {
    const { membership } = this.quorumConfig;
    return membership !== undefined && !isBootstrapped(membership);
  }

  /**
   * True if only the bootstrap pause of an empty server keeps the locker from joining or leaving a
   * deployment.
   */
  get awaitsPause(): boolean {
    return rules.awaitsPause(this.#view, this.#holdsLease());
  }

  /** What `isSplitBrainRuledOut` would be if every endpoint repeated its reply after the bootstrap pause. */
  get isSplitBrainRuledOutAfterPause(): boolean {
    return this.isSplitBrainRuledOut || rules.mayLock(rules.afterAskingAgain(this.#view, this.#holdsLease()));
  }

  /** The time until all empty servers have served the bootstrap pause. */
  pauseLeftMs(now: Instant): number {
    const wiped = this.#view.endpoints.filter(rules.isWiped);
    return Math.max(0, ...wiped.map(({ reply }) => elapsedMs(now, (reply as Reply).pauseEndsAt)));
  }

  /** The outdated members whose repair is still worth waiting for; see {@link MAX_INSTALL_MS}. */
  recentlyOutdated(now: Instant): EndpointSet {
    if (this.outdated === NO_ENDPOINTS) return NO_ENDPOINTS;

    const isRecent = ({ reply }: EndpointState): boolean =>
      reply !== undefined && elapsedMs(reply.firstAskedAt, now) < MAX_INSTALL_MS;
    return intersection(this.#where(isRecent), this.outdated);
  }

  /**
   * The index of an endpoint that belongs to another deployment and keeps this locker from locking, for error
   * messages. That is any foreign endpoint until the locker may join, and after that only a member that it
   * needs for a quorum.
   */
  foreignEndpoint(): number | undefined {
    const { membership, endpoints } = this.#view;
    if (membership === undefined) return undefined;

    // If only a fresh reply is missing, a foreign member is about to be reclaimed and is no reason to refuse.
    const mayJoin =
      this.isSplitBrainRuledOut || (this.stale !== NO_ENDPOINTS && this.isSplitBrainRuledOutAfterPause);
    if (mayJoin && rules.hasQuorum(membership, endpoints)) return undefined;

    const index = endpoints.findIndex((_, i) => this.isForeign(i) && (!mayJoin || this.isMember(i)));
    return index < 0 ? undefined : index;
  }
}

function hasStaleReply(membership: Membership, endpoint: EndpointState, all: View["endpoints"]): boolean {
  return rules.standingOf(membership, endpoint, all) === "stale";
}

function isSameQuorumConfig(a: QuorumConfig, b: QuorumConfig): boolean {
  if (a.quorum !== b.quorum || a.listMajority !== b.listMajority || a.twins !== b.twins) return false;
  if (a.isSpare.some((isSpare, index) => isSpare !== b.isSpare[index])) return false;
  if (a.membership === undefined || b.membership === undefined) return a.membership === b.membership;
  return isSameMembership(a.membership, b.membership) && a.membership.version === b.membership.version;
}
