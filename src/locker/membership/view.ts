/**
 * Holds the view of one locker (`protocol/membership-view.ts`), and caches what every lock operation reads of it.
 * It has no rules of its own.
 */
import * as rules from "../../protocol/membership-view.js";
import type { EndpointState, Reply, View } from "../../protocol/membership-view.js";
import {
  isVoter,
  formatMembership,
  isBootstrapped,
  isSameMembership,
  parseMembership,
  quorumOf,
  type Membership,
  type Witness,
} from "../../protocol/membership.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";

/** Who decides. Replaced when it changes, so that an attempt notices it. */
export interface QuorumConfig {
  /** Undefined until a server has told. The list of the locker is the set then. */
  readonly membership: Membership | undefined;
  readonly size: number;
  readonly quorum: number;
  /** Bit i: member i is in the set, or may be. */
  readonly asked: number;
  /** The number of those. */
  readonly askedCount: number;
}

export class MembershipView {
  /** True while this locker holds a lease. Set by the locker. */
  holdsLease: () => boolean = () => false;
  quorumConfig: QuorumConfig;
  /** False while a member may belong to another deployment, whose locks count, too. No lock is granted before. */
  isSplitBrainRuledOut = false;
  /** Bit i: the vote of member i counts. */
  voters = 0;
  /** Bit i: member i is in the set and has forgotten it, or knows an older one. */
  outdated = 0;
  /** Bit i: member i belongs to another deployment, beside which this locker goes on. */
  foreign = 0;
  /** The endpoints that are not members; undefined while the endpoint list matches the membership. */
  listMismatch: readonly number[] | undefined;
  /** Bit i: member i must reply once more before the locker may join. */
  stale = 0;
  /** While this is set, the locker takes no locks and installs nothing. A bug must not end the process. */
  brokenInvariant: string | undefined;
  #view: View;
  readonly #ownQuorum: number;

  constructor(ids: readonly string[], quorum: number) {
    this.#view = rules.initialView(ids);
    this.#ownQuorum = quorum;
    this.quorumConfig = this.#currentQuorumConfig();
  }

  /** A member answered with another record than before, or for the first time. `text`: its set. */
  update(
    index: number,
    text: string | undefined,
    times: Pick<Reply, "askedAt" | "receivedAt" | "pauseEndsAt">,
  ): void {
    this.#observe(index, { stored: parseMembership(text), firstAskedAt: times.askedAt, ...times });
  }

  /** A member answered as before. That is news only if it is empty, or its reply was stale. */
  confirm(index: number, askedAt: Instant): void {
    const reply = this.#endpoint(index).reply as Reply;
    if (askedAt < reply.askedAt) return;
    if (reply.stored === undefined || this.isStale(index)) this.#observe(index, { ...reply, askedAt });
    else reply.askedAt = askedAt;
  }

  failed(index: number): void {
    if (!this.#endpoint(index).hasFailed) this.#observe(index, "failed");
  }

  /** For the renewal worker: pins it to the deployment in which the lease was won. */
  bootstrapStarted(set: Membership): void {
    this.#publish({ ...this.#view, membership: set, isPinned: true });
  }

  #observe(index: number, event: Reply | "failed"): void {
    this.#publish(rules.observe(this.#view, index, event, this.holdsLease()));
  }

  #publish(view: View): void {
    this.brokenInvariant = rules.brokenInvariantOf(this.#view, view, this.holdsLease());
    this.#view = view;
    const { membership: set, endpoints, isPinned } = view;
    const isSound = this.brokenInvariant === undefined;
    this.isSplitBrainRuledOut = isSound && rules.mayLock(view);
    this.voters = set ? this.#where(({ reply }) => isVoter(set, reply?.stored)) : 0;
    this.outdated = set && isSound ? this.#where((each) => rules.isOutdated(set, each, endpoints)) : 0;
    // A client that neither is pinned nor holds a lease doesn't go on: it is refused with an error instead.
    const goesOn = isPinned || this.holdsLease();
    const foreign = set && goesOn ? this.#where((each) => rules.isForeign(set, each, endpoints)) : 0;
    this.foreign = foreign & ~this.outdated;
    this.stale =
      set && !isPinned ? this.#where((each) => rules.standingOf(set, each, endpoints) === "stale") : 0;
    this.listMismatch = rules.listMismatchOf(view);

    const next = this.#currentQuorumConfig();
    if (!isSameQuorumConfig(next, this.quorumConfig)) this.quorumConfig = next;
  }

  #currentQuorumConfig(): QuorumConfig {
    const { membership: set, endpoints } = this.#view;
    const isAsked = (each: EndpointState): boolean => rules.mustAsk(this.#view, each);
    return {
      membership: set,
      size: set?.ids.length ?? endpoints.length,
      quorum: set === undefined ? this.#ownQuorum : quorumOf(set),
      asked: this.#where(isAsked),
      askedCount: endpoints.filter(isAsked).length,
    };
  }

  /** A mask with bit i set if endpoint i passes the test. */
  #where(test: (endpoint: EndpointState) => boolean): number {
    return this.#view.endpoints.reduce((bits, each, i) => (test(each) ? bits | (1 << i) : bits), 0);
  }

  #endpoint(index: number): EndpointState {
    return rules.endpointAt(this.#view, index);
  }

  /** The id by which the set knows a member. */
  idOf(index: number): string {
    const { membership, endpoints } = this.#view;
    const endpoint = this.#endpoint(index);
    return membership ? rules.idIn(membership, endpoint, endpoints) : endpoint.addressId;
  }

  get ids(): readonly string[] {
    return this.#view.endpoints.map((_, index) => this.idOf(index));
  }

  /** The id of the deployment that a member stores. */
  deploymentOf(index: number): string | undefined {
    return this.#endpoint(index).reply?.stored?.deploymentId;
  }

  /** True for a member of the present set, or for any while there is none. */
  isMember(index: number): boolean {
    const { membership, endpoints } = this.#view;
    return membership === undefined || rules.isMember(membership, this.#endpoint(index), endpoints);
  }

  isStale(index: number): boolean {
    return (this.stale & (1 << index)) !== 0;
  }

  hasAnswered(index: number): boolean {
    return this.#endpoint(index).reply !== undefined;
  }

  /** A stale reply doesn't count, since its endpoint has to be asked again. */
  get haveAllAnswered(): boolean {
    return this.stale === 0 && this.#view.endpoints.every(({ reply }) => reply !== undefined);
  }

  /** The member has answered, and stores no set. */
  isEmpty(index: number): boolean {
    return rules.isEmpty(this.#endpoint(index));
  }

  get areAllEmpty(): boolean {
    return this.#view.endpoints.every(rules.isEmpty);
  }

  /** The member stores a set that has lost its quorum to other deployments. */
  isLeftover(index: number): boolean {
    const stored = this.#endpoint(index).reply?.stored;
    return stored !== undefined && rules.isAbandoned(stored, this.#view.endpoints);
  }

  /** The set was begun by a bootstrap, and may never have been complete. */
  get isBootstrapping(): boolean {
    const { membership: set } = this.quorumConfig;
    return set !== undefined && !isBootstrapped(set);
  }

  get awaitsPause(): boolean {
    return rules.awaitsPause(this.#view, this.holdsLease());
  }

  get isSplitBrainRuledOutAfterPause(): boolean {
    return this.isSplitBrainRuledOut || rules.mayLock(rules.afterAskingAgain(this.#view, this.holdsLease()));
  }

  /** The time until all empty members have served the pause. */
  pauseLeftMs(now: Instant): number {
    const wiped = this.#view.endpoints.filter(rules.isWiped);
    return Math.max(0, ...wiped.map(({ reply }) => elapsedMs(now, (reply as Reply).pauseEndsAt)));
  }

  /** The text to tell member number `index`; undefined if there is nothing to tell, or no right to. */
  textFor(index: number, { hasWaited }: Pick<Witness, "hasWaited">): string | undefined {
    if (this.brokenInvariant !== undefined) return undefined;
    const stored = rules.membershipToInstall(this.#view, index, { holdsLease: this.holdsLease(), hasWaited });
    return stored && formatMembership(stored);
  }

  /** The member is in the set, and empty or in use by programs with an old list. */
  hasLostData(index: number): boolean {
    return (
      (this.outdated & (1 << index)) !== 0 &&
      this.deploymentOf(index) !== this.quorumConfig.membership?.deploymentId
    );
  }

  /** As {@link MembershipView.outdated}, but without those that did not take the set for a while. Nobody waits for them. */
  outdatedAt(now: Instant): number {
    if (this.outdated === 0) return 0;
    const isRecent = ({ reply }: EndpointState): boolean =>
      reply !== undefined && elapsedMs(reply.firstAskedAt, now) < MAX_INSTALL_MS;
    return this.#where(isRecent) & this.outdated;
  }

  /** True if member number `index` has confirmed the present set in the last `withinMs`. */
  wasConfirmed(index: number, now: Instant, withinMs: number): boolean {
    const { reply } = this.#endpoint(index);
    const votes = (this.voters & (1 << index)) !== 0;
    return votes && reply !== undefined && elapsedMs(reply.askedAt, now) < withinMs;
  }

  /** The member names another deployment, which may be in use. */
  isForeign(index: number): boolean {
    const { membership, endpoints } = this.#view;
    return membership !== undefined && rules.isForeign(membership, this.#endpoint(index), endpoints);
  }

  /** The first member that names another deployment, while no set is both trusted and in use. */
  foreignEndpoint(): number | undefined {
    const { membership, endpoints } = this.#view;
    if (membership === undefined) return undefined;
    // If only a fresh reply is missing, a foreign member is about to be reclaimed and is no reason to refuse.
    const mayJoin = this.isSplitBrainRuledOut || (this.stale !== 0 && this.isSplitBrainRuledOutAfterPause);
    if (mayJoin && rules.hasQuorum(membership, endpoints)) return undefined;
    const index = endpoints.findIndex((_, i) => this.isForeign(i) && (!mayJoin || this.isMember(i)));
    return index < 0 ? undefined : index;
  }
}

/** The longest time in which locks wait until a server of the set knows it again, in milliseconds. */
const MAX_INSTALL_MS = 1_000;

function isSameQuorumConfig(a: QuorumConfig, b: QuorumConfig): boolean {
  if (a.quorum !== b.quorum || a.asked !== b.asked) return false;
  if (a.membership === undefined || b.membership === undefined) return a.membership === b.membership;
  return isSameMembership(a.membership, b.membership) && a.membership.version === b.membership.version;
}
