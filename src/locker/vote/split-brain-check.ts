/**
 * Keeps an attempt from winning a key that a program with an old list of servers holds. Such a program may have begun
 * anew with a server that had forgotten the set. The others take the server back, and its locks count from then on,
 * although it does not vote.
 */
import type { AcquireReply, KeyRecord } from "../../store/backend.js";
import type { Membership } from "../../protocol/membership.js";
import type { Tally } from "../../protocol/tally.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import { formatValue } from "../../errors/errors.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { LockerCore } from "../core.js";
import type { Hedged } from "../membership/hedging.js";
import { Deadline } from "../time/waiting.js";
import type { Claim } from "./claim.js";
import type { Undecided } from "./straggler-wait.js";

/** A win leaves at least this much time to the other servers, in milliseconds. */
const OTHERS_MS = 5;

export class SplitBrainCheck {
  readonly #core: LockerCore;
  readonly #claim: Claim;
  readonly #attempt: Hedged & Undecided;
  /** Bit i: member i has answered. */
  #answered = 0;
  /** Bit i: member i did not know the present set then. */
  #unaware = 0;
  /** The wait of a win for the other answers; "over" after it. */
  #awaiting: Deadline | "over" | undefined;

  constructor(core: LockerCore, claim: Claim, attempt: Hedged & Undecided) {
    this.#core = core;
    this.#claim = claim;
    this.#attempt = attempt;
  }

  /**
   * Returns the answer as it counts. Nobody gets a lock in a quarantine, so a lock that an answer shows there is a
   * lease. It counts until an answer shows none.
   */
  record(answer: AcquireReply, { index, othersLocks }: Endpoint, now: Instant): AcquireReply {
    this.#answered |= 1 << index;
    this.#unaware |= (1 << index) & ~this.#core.membership.view.voters;
    if (answer.kind !== "quarantined") {
      // V8 makes a new table also for an empty map.
      if (othersLocks.size > 0) othersLocks.clear();
    } else if (answer.lockedMs === undefined) othersLocks.delete(this.#claim.key);
    else {
      othersLocks.set(this.#claim.key, after(now, answer.lockedMs));
      return { kind: "held", remainingMs: answer.lockedMs, identity: answer.identity };
    }
    return answer;
  }

  /** The servers of the set that did not know it when they answered. Their answers tell nothing of the locks there. */
  unawareAt(now: Instant): number {
    return (this.#answered & this.#core.membership.view.outdatedAt(now)) | this.installedSince;
  }

  /** The servers that were told the set after their answers, and so may vote in the next attempt. */
  get installedSince(): number {
    return this.#unaware & this.#core.membership.view.voters;
  }

  /** True if a server has answered this attempt too early for the locker to join. Its next answer will be fresh. */
  get gotStaleReply(): boolean {
    return (this.#answered & this.#core.membership.view.stale) !== 0;
  }

  /** True if another deployment may have the key, by what is known now. */
  mayHaveKey(now: Instant): boolean {
    return this.#core.endpoints.some((endpoint) => this.#mayHaveKeyOn(endpoint, now));
  }

  #mayHaveKeyOn({ othersLocks }: Endpoint, now: Instant): boolean {
    const until = othersLocks.size === 0 ? undefined : othersLocks.get(this.#claim.key);
    return now < (until ?? now) || !this.#core.membership.view.isSplitBrainRuledOut;
  }

  /**
   * A win waits for the answers of servers that may have forgotten the set: as long again as the quorum took. A later
   * answer can still end the lease. Returns whether it waits.
   */
  awaitsOthers({ states, winBefore }: Tally, startedAt: Instant, now: Instant): boolean {
    const { endpoints, membership, system } = this.#core;
    const missing = endpoints.filter(({ index }) => states[index] === "unanswered");
    if (missing.length === 0) return false;
    if (missing.some((endpoint) => this.#mayHaveKeyOn(endpoint, now))) {
      this.#attempt.askDeferred();
      return true;
    }
    if (this.#awaiting !== undefined) return this.#awaiting !== "over";
    const tookMs = elapsedMs(startedAt, now);
    const waitMs = Math.min(Math.max(tookMs, OTHERS_MS), elapsedMs(now, winBefore) / 2);
    // One that has owed an answer for longer hangs or is far away.
    const isDue = (endpoint: Endpoint): boolean =>
      membership.isAwaited(endpoint, now) && endpoint.awaitedMs(now) < tookMs + waitMs;
    if (!missing.some(isDue)) return false;
    this.#attempt.askDeferred();
    this.#awaiting = new Deadline(system, { since: now, deadlineMs: waitMs }, () => {
      this.#awaiting = "over";
      this.#attempt.decideAgain();
    });
    return true;
  }

  stop(): void {
    if (this.#awaiting instanceof Deadline) this.#awaiting.cancel();
  }

  /**
   * A member shows a lock after the win. If it may be that of an old list, the lease ends. The server is asked again
   * first, since a release may have been under way. `setBefore`: the set by which the attempt has counted.
   */
  onHeldLate(answer: AcquireReply, endpoint: Endpoint, setBefore: Membership | undefined): void {
    const { membership, reporter } = this.#core;
    const claim = this.#claim;
    const { view } = membership;
    const isBootstrappedAgain =
      view.hasLostData(endpoint.index) ||
      !view.isSplitBrainRuledOut ||
      view.quorumConfig.membership?.deploymentId !== setBefore?.deploymentId;
    if (answer.kind !== "quarantined" && !(isBootstrappedAgain && answer.identity.membership !== undefined))
      return;
    const onRecord = ({ lock }: KeyRecord): void => {
      if (claim.over || lock === undefined || lock.owner === claim.owner) return;
      const text =
        `another program has the lock ${formatValue(claim.key)} on ${endpoint.backend.name}, which had lost its data. Perhaps it was ` +
        "started with an old list of servers";
      reporter.warn(text);
      claim.lease?.lose("revoked");
    };
    const ignore = (): void => undefined;
    endpoint.call((session) => session.inspect(claim.key), onRecord, ignore);
  }
}
