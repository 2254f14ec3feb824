/**
 * Keeps an attempt from winning a key that another deployment has granted on one of our members.
 *
 * Suppose the members are A, B and C, and A restarts empty. A client whose stale list names only A bootstraps
 * it, and takes a lock there. B and C are still a quorum, so by the tally alone we would grant the same key
 * to a second holder. Three rules prevent that:
 *
 * 1. Wait. An attempt that has its quorum briefly waits for members that haven't been heard from lately
 *    ({@link SplitBrainCheck.delaysWin}). If A's reply comes later still and shows another holder, the lease
 *    is revoked ({@link SplitBrainCheck.onHeldLate}).
 * 2. Repair first. If A's reply shows that it lacks our membership, the attempt installs it and starts over.
 * 3. Respect A's locks. Reclaiming A quarantines it, so the stale client gets no new locks there. Those that
 *    it has block our attempts until they are gone, although A has no vote
 *    ({@link SplitBrainCheck.allowsWin}).
 */
import type { AcquireReply, KeyRecord } from "../../store/backend.js";
import type { Membership } from "../../protocol/membership.js";
import { graceMs, hasSuspectLocks } from "../../protocol/split-brain.js";
import type { Tally } from "../../protocol/tally.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import { formatValue } from "../../errors/errors.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { add, has, intersection, NO_ENDPOINTS, union, type EndpointSet } from "../endpoint/endpoint-set.js";
import type { LockerCore } from "../core.js";
import type { Hedged } from "../endpoint/hedging.js";
import { Deadline } from "../time/deadline.js";
import type { AttemptLocks } from "./attempt-locks.js";
import type { Undecided } from "./straggler-wait.js";

interface CheckedAttempt extends Undecided {
  /** Loses, so that the next attempt can start at once. */
  startOver(): void;
}

export class SplitBrainCheck {
  readonly #core: LockerCore;
  readonly #locks: AttemptLocks;
  readonly #attempt: CheckedAttempt;
  readonly #fanOut: Hedged;
  /**
   * The known spares when the attempt began. They store our locks but not our membership, so after a restart
   * from a snapshot, locks that we have long released would look like another deployment's, and revoke good
   * leases.
   */
  readonly #isSpare: readonly boolean[];
  /** The endpoints that have replied to this attempt. */
  #replied: EndpointSet = NO_ENDPOINTS;
  /** Those among them that didn't store our membership when they replied. */
  #repliedAsNonVoter: EndpointSet = NO_ENDPOINTS;
  /** A member has replied without our membership, so this attempt may not win. */
  #mustStartOver = false;
  /** The wait for the remaining members. An attempt waits only once. */
  #grace: "not-started" | Deadline | "over" = "not-started";

  constructor(core: LockerCore, locks: AttemptLocks, attempt: CheckedAttempt, fanOut: Hedged) {
    this.#core = core;
    this.#locks = locks;
    this.#attempt = attempt;
    this.#fanOut = fanOut;
    this.#isSpare = core.membership.quorumConfig.isSpare;
  }

  /**
   * Records a reply, and returns it as the tally should count it.
   *
   * A lock that may be another deployment's lease makes the reply count as "held". It is remembered on the
   * endpoint, so that it also blocks later attempts whose quorum is faster than this server.
   */
  record(reply: AcquireReply, { index, suspectLocks }: Endpoint, now: Instant): AcquireReply {
    const { view } = this.#core.membership;
    const isVoter = has(view.voters, index);
    this.#replied = add(this.#replied, index);
    if (!isVoter) this.#repliedAsNonVoter = add(this.#repliedAsNonVoter, index);

    if (!this.#isSuspect(reply, index, isVoter)) {
      // V8 allocates a new table even when it clears an empty map.
      if (suspectLocks.size > 0) suspectLocks.clear();
      return reply;
    }

    const lockedMs = othersLockMs(reply);
    if (lockedMs === undefined) {
      suspectLocks.delete(this.#locks.key);
      return reply;
    }
    // A known spare can clear an earlier suspicion, but raises no new one.
    if (this.#isSpare[index] === true && !view.isMember(index)) return reply;

    // However long the lock lasts, its lease ends within one quarantine. If the server now went down, the
    // whole TTL would keep a healthy quorum from granting the key for up to a day.
    const leasedMs = Math.min(lockedMs, this.#core.resolved.deployment.quarantineMs);
    suspectLocks.set(this.#locks.key, after(now, leasedMs));
    return { kind: "held", remainingMs: lockedMs, identity: reply.identity };
  }

  #isSuspect(reply: AcquireReply, index: number, isVoter: boolean): boolean {
    const isQuarantined = reply.kind === "quarantined";
    // Nearly every reply ends here.
    if (isVoter && !isQuarantined) return false;

    const { view } = this.#core.membership;
    const replier = {
      isQuarantined,
      isMember: view.isMember(index),
      deploymentId: view.deploymentOf(index),
      deploymentBefore: isQuarantined ? reply.deploymentBefore : undefined,
    };
    return hasSuspectLocks(replier, view.quorumConfig.membership);
  }

  /**
   * For an attempt that has its quorum. Returns true if it must first repair members, or wait for more
   * replies.
   */
  delaysWin(tally: Tally, startedAt: Instant, now: Instant): boolean {
    const unrepaired = this.#repliedWithoutMembership(now);
    if (unrepaired === NO_ENDPOINTS) return this.#awaitsOthers(tally, startedAt, now);

    // The next attempt will see any locks that these members hold.
    this.#mustStartOver = true;
    void this.#core.membership.install(unrepaired).then(() => this.#attempt.startOver());
    return true;
  }

  /** The last word before a win. False if another deployment may hold the key, going by what is known now. */
  allowsWin(now: Instant): boolean {
    this.#mustStartOver ||= this.#repliedWithoutMembership(now) !== NO_ENDPOINTS;
    return !this.#mustStartOver && !this.#mayBeHeldElsewhere(now);
  }

  /** True if the next attempt will get better replies than this one did, so that it needs no backoff. */
  get hasOutdatedReplies(): boolean {
    // A stale reply came too early for the locker to join.
    const gotStaleReply = intersection(this.#replied, this.#core.membership.view.stale) !== NO_ENDPOINTS;
    return this.#mustStartOver || this.#repairedSinceReply !== NO_ENDPOINTS || gotStaleReply;
  }

  /**
   * The members that lacked our membership when they replied, whether or not they have been repaired since.
   * Such a reply rules nothing out: until the membership is installed, a stale client can still take locks on
   * that server.
   */
  #repliedWithoutMembership(now: Instant): EndpointSet {
    const stillOutdated = intersection(this.#replied, this.#core.membership.view.recentlyOutdated(now));
    return union(stillOutdated, this.#repairedSinceReply);
  }

  /**
   * The members that have received the membership since they replied, and so can vote in the next attempt.
   */
  get #repairedSinceReply(): EndpointSet {
    return intersection(this.#repliedAsNonVoter, this.#core.membership.view.voters);
  }

  #mayBeHeldElsewhere(now: Instant): boolean {
    return this.#core.endpoints.some((endpoint) => this.#mayBeHeldOn(endpoint, now));
  }

  #mayBeHeldOn({ suspectLocks }: Endpoint, now: Instant): boolean {
    const lockedUntil = suspectLocks.size === 0 ? undefined : suspectLocks.get(this.#locks.key);
    const isLocked = lockedUntil !== undefined && now < lockedUntil;
    return isLocked || !this.#core.membership.view.isSplitBrainRuledOut;
  }

  /**
   * Returns true if an attempt that has its quorum must wait for more replies. In that case it also asks any
   * endpoints that hedging has deferred. The attempt decides again on the next reply, or when the wait is
   * over.
   */
  #awaitsOthers({ states, winBefore }: Tally, startedAt: Instant, now: Instant): boolean {
    const { endpoints, membership, system } = this.#core;
    const missing = endpoints.filter(({ index }) => states[index] === "unanswered");
    if (missing.length === 0) return false;

    // With a concrete reason for suspicion, only a reply can clear the endpoint, so wait until the attempt's
    // deadline.
    if (missing.some((endpoint) => this.#mayBeHeldOn(endpoint, now))) {
      this.#fanOut.askDeferred();
      return true;
    }
    if (this.#grace !== "not-started") return this.#grace !== "over";

    const awaited = missing.filter((endpoint) => membership.isAwaited(endpoint, now));
    if (awaited.length === 0) return false;

    const tookMs = elapsedMs(startedAt, now);
    const overdueInMs = awaited
      .filter((each) => membership.needsFirstReply(each, now))
      .map((each) => each.overdueInMs(now));
    const waitMs = graceMs({ tookMs, overdueInMs, leftMs: elapsedMs(now, winBefore) });
    // An endpoint that has already been silent for longer than that is hung or far away, and won't reply in
    // time. The price is that a stale client's lock there goes unnoticed. Only a current silence counts: an
    // old timeout, or a request that we dropped ourselves, says nothing about the server now.
    if (!awaited.some((endpoint) => endpoint.awaitedMs(now) < tookMs + waitMs)) return false;

    this.#fanOut.askDeferred();
    this.#grace = new Deadline(system, { since: now, deadlineMs: waitMs }, () => {
      this.#grace = "over";
      this.#attempt.decideAgain();
    });
    return true;
  }

  stop(): void {
    if (this.#grace instanceof Deadline) this.#grace.cancel();
  }

  /**
   * Handles a reply that shows another owner's lock after the attempt has won under the membership
   * `wonUnder`.
   *
   * Usually that lock is the vote of a rival attempt that lost, and is harmless. But on a server that was
   * reclaimed or bootstrapped again, it may be a stale client's lease, and then our lease is revoked. The
   * server is asked once more first, because the previous holder's release may still have been in flight.
   */
  onHeldLate(reply: AcquireReply, endpoint: Endpoint, wonUnder: Membership | undefined): void {
    const { membership, reporter } = this.#core;
    const { view } = membership;
    const locks = this.#locks;

    const mayServeOthers =
      view.hasLostData(endpoint.index) ||
      !view.isSplitBrainRuledOut ||
      view.quorumConfig.membership?.deploymentId !== wonUnder?.deploymentId;
    const isBootstrappedAgain = mayServeOthers && reply.identity.membership !== undefined;
    if (reply.kind !== "quarantined" && !isBootstrappedAgain) return;

    const onRecord = ({ lock }: KeyRecord): void => {
      if (locks.stage !== "live" || lock === undefined || lock.owner === locks.owner) return;
      const backend = endpoint.backend.name;
      const message =
        `another client holds lock ${formatValue(locks.key)} on ${backend}, which had lost its data. ` +
        "Check whether that client uses an outdated list of backends";
      const warn = (): void => reporter.warn({ code: "SECOND_HOLDER", message, key: locks.key, backend });
      if (locks.lease === undefined) warn();
      else locks.lease.asyncContext.runInAsyncScope(warn);
      locks.lease?.lose("revoked");
    };
    // If the request fails, nothing confirms the suspicion, and the lease still has its quorum.
    const ignore = (): void => undefined;
    endpoint.call((session) => session.inspect(locks.key), onRecord, ignore);
  }
}

/** What is left of another owner's lock, if the reply shows one. */
function othersLockMs(reply: AcquireReply): number | undefined {
  if (reply.kind === "quarantined") return reply.lockedMs;
  return reply.kind === "held" && reply.reserved !== true ? reply.remainingMs : undefined;
}
