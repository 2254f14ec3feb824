/**
 * Whom an attempt asks, when, and who gets its ticket. To a backend, none of this differs from a slow network
 * or a caller that gives up, so no safety rule depends on it.
 *
 * 1. **An attempt first asks only a quorum,** if `endpoint/hedging.ts` finds one that is near and healthy. It
 *    asks the deferred backends at once if it loses a vote, and a little later if it is still undecided.
 *    After a win, they only get a copy if the lock lasts.
 * 2. **A waiter's quorum includes every cheap wait queue, and no costly one.** On Redis, etcd and memcached,
 *    that keeps etcd out of a busy key's path. If there is no such quorum, the waiter asks all backends, and
 *    joins every queue. A queue that hadn't seen all tickets would give turns in another order: on three
 *    Redis servers, waits took 30 times as long.
 * 3. **A waiter doesn't go around the queues that have refused it.** Suppose A reserves the key for an older
 *    waiter, and B has no queue. With C's vote, every newcomer would overtake that waiter.
 * 4. **Where the cheap queues fail to keep the order, waiters use all queues,** so that a majority stays
 *    enough. There are three signs of that:
 *    - No quorum backs A's refusal, even after a moment. A may have an orphan, or a waiter that can reach
 *      nobody else.
 *    - A gives a waiter its turn, but a host that didn't heed A has taken B and C.
 *    - C's queue has an older waiter than the one that has just won. Its host may be cut off from A
 *      (`wait/order-check.ts`).
 */
import type { AcquireReply } from "../../store/backend.js";
import { isEnough } from "../../protocol/quorum.js";
import { failureReason, type Tally, type VoteState } from "../../protocol/tally.js";
import type { Instant } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import type { Endpoint, EndpointRequest } from "../endpoint/endpoint.js";
import {
  complement,
  difference,
  has,
  intersection,
  NO_ENDPOINTS,
  type EndpointSet,
} from "../endpoint/endpoint-set.js";
import type { Hedged } from "../endpoint/hedging.js";
import type { Wait } from "../time/wait.js";
import { confirmation, type AttemptLocks } from "./attempt-locks.js";

/**
 * - "quorum": rule 1 alone, for a call that won't join a wait queue.
 * - "newcomer": it will take a ticket if the key is held.
 * - "waiter": it has a ticket.
 * - "all": no backend is deferred.
 */
export type Approach = "quorum" | "newcomer" | "waiter" | "all";

/** The signs of rule 4 that a lost attempt can show. */
export type QueueTrouble = "none" | "unbacked" | "bypassed";

export interface CallState {
  readonly hasTicket: boolean;
  /** The call may take a ticket, and its wait isn't over. */
  readonly waitsInTurn: boolean;
  /** The locker's latest attempts suggest that asking a quorum would be of no use. */
  readonly expectsTrouble: boolean;
}

/** Chooses the approach for each attempt of one call. */
export class CallFanOut {
  #trouble: QueueTrouble = "none";

  approach({ hasTicket, waitsInTurn, expectsTrouble }: CallState): Approach {
    if (expectsTrouble || this.#trouble !== "none") return "all";
    if (waitsInTurn) return hasTicket ? "waiter" : "newcomer";
    return hasTicket ? "all" : "quorum";
  }

  /**
   * Applies rule 4 to a waiter's loss. Returns how long the waiter may sleep at most, since no wake-up may
   * come.
   */
  afterLoss(trouble: QueueTrouble, { ofCall }: Wait): number {
    // A waiter that went back to the cheap queues would be bypassed again.
    if (this.#trouble === "bypassed") return Infinity;

    // This counts from the call's start. If the calls in the local queue spent this time one by one, they
    // would time out.
    const heedMs = Math.min(MAX_HEED_MS, HEED_FRACTION * ofCall.limitMs) - ofCall.waitedMs();
    if (trouble === "unbacked" && heedMs > 0) return heedMs;

    const isNew = this.#trouble === "none" && trouble !== "none";
    this.#trouble = trouble;
    return isNew ? 0 : Infinity;
  }
}

/** Every handover briefly looks like an orphan. This outlasts two reservations. */
const MAX_HEED_MS = 250;
/** A short wait must leave time to go around. */
const HEED_FRACTION = 1 / 4;
/** The average delay before a deferred backend is asked again. */
const DEFERRED_RETRY_DELAY_MS = 25;
const FAILED: ReadonlySet<VoteState | undefined> = new Set(["quarantined", "blank", "fault", "refused"]);

type Attempt = EndpointRequest<AcquireReply> & Omit<Hedged, "askDeferred">;

export class AttemptFanOut implements Hedged {
  /** When a backend was last asked. */
  askedAt: Instant;
  readonly #core: LockerCore;
  readonly #locks: AttemptLocks;
  readonly #attempt: Attempt;
  /** The cheap queues, if the first quorum fits rule 2. They then keep the order alone. */
  #keepers: EndpointSet = NO_ENDPOINTS;

  constructor(core: LockerCore, locks: AttemptLocks, attempt: Attempt, startedAt: Instant) {
    this.#core = core;
    this.#locks = locks;
    this.#attempt = attempt;
    this.askedAt = startedAt;
  }

  get hasWon(): boolean {
    return this.#attempt.hasWon;
  }

  get ttlMs(): number {
    return this.#attempt.ttlMs;
  }

  start(approach: Approach, deadlineMs: number): void {
    const { hedging } = this.#core;
    const queues = approach === "newcomer" || approach === "waiter" ? hedging.cheapQueues() : NO_ENDPOINTS;
    const deferral =
      approach === "all"
        ? undefined
        : hedging.defer(this, deadlineMs, approach === "waiter" ? queues : undefined);
    const deferred = deferral?.deferred ?? NO_ENDPOINTS;
    if (hedging.leavesOrderTo(queues, deferred)) this.#keepers = queues;

    this.#locks.deferral = deferral;
    this.#locks.untouched = deferred;
    this.#sendTo(complement(deferred));
  }

  /** The endpoints that get the attempt's ticket, if it has one and they have a wait queue. */
  get queues(): EndpointSet {
    return this.#keepers === NO_ENDPOINTS ? complement(NO_ENDPOINTS) : this.#keepers;
  }

  /**
   * The first quorum has no vote to spare, so one lost vote means that the deferred backends are needed,
   * unless rule 3 may apply.
   */
  onVote({ states }: Tally): void {
    if (this.#locks.deferral?.attempt === undefined) return;

    const needsOthers = (state: VoteState): boolean =>
      FAILED.has(state) || (state === "held" && !this.#areKeepers(states, mayRefuse));
    if (states.some(needsOthers)) this.askDeferred();
  }

  /** True if the attempt must give up by rule 3. As ever, a refusal only counts once a quorum has replied. */
  isTurnedAway(tally: Tally): boolean {
    if (!this.#areKeepers(tally.states, (state) => state === "held")) return false;
    const reason = failureReason(tally);
    return reason === "held" || reason === "contended";
  }

  #areKeepers(states: Tally["states"], matches: (state: VoteState) => boolean): boolean {
    const keepers = this.#keepers;
    return keepers !== NO_ENDPOINTS && states.every((state, i) => !has(keepers, i) || matches(state));
  }

  /** For an attempt that has lost. */
  queueTrouble(tally: Tally): QueueTrouble {
    const { states } = tally;
    if (this.#areKeepers(states, (state) => state === "granted") && states.includes("held"))
      return "bypassed";
    return isUnbacked(tally, this.#core.hedging.cheapQueues()) ? "unbacked" : "none";
  }

  askDeferred(): void {
    const locks = this.#locks;
    const { deferral } = locks;
    if (deferral?.attempt === undefined) return;
    deferral.attempt = undefined;

    // Once the release has been sent, another acquire would leave a lock behind that nobody releases.
    const due = intersection(locks.untouched, deferral.deferred);
    if (due === NO_ENDPOINTS || locks.stage !== "live") return;

    locks.untouched = difference(locks.untouched, due);
    this.askedAt = this.#core.system.now();
    this.#sendTo(due);
  }

  /**
   * For a backend that has replied "held" after the win. Returns true if it was deferred, and will be asked
   * again. Its lock or reservation belongs to a rival attempt that has lost, and will soon be released.
   * Without a retry, the lease would be one backend short for its whole life.
   */
  asksAgain(endpoint: Endpoint): boolean {
    const locks = this.#locks;
    if (!has(locks.deferral?.deferred ?? NO_ENDPOINTS, endpoint.index)) return false;

    const { system } = this.#core;
    system.startTimer("watch", DEFERRED_RETRY_DELAY_MS * (0.5 + system.random()), () => {
      if (locks.deferral === undefined || locks.stage !== "live") return;
      this.askedAt = system.now();
      if (confirmation(locks, endpoint.index) === undefined) endpoint.send(this.#attempt);
    });
    return true;
  }

  #sendTo(wanted: EndpointSet): void {
    for (const endpoint of this.#core.endpoints)
      if (has(wanted, endpoint.index)) endpoint.send(this.#attempt);
  }
}

function mayRefuse(state: VoteState): boolean {
  return state === "held" || state === "unanswered";
}

/** True if the queues have all refused, but are no quorum, even with the backends that show the same lock. */
function isUnbacked({ quorum, states, votes }: Tally, queues: EndpointSet): boolean {
  if (queues === NO_ENDPOINTS || states.some((state, i) => has(queues, i) && state !== "held")) return false;

  const fences = votes.map((vote) => (vote?.kind === "held" ? vote.holderFence : undefined));
  const queueFences = fences.filter((fence, i) => fence !== undefined && has(queues, i));
  const refuses = fences.map((fence, i) => has(queues, i) || queueFences.includes(fence));
  return !isEnough(quorum, refuses, (each) => each);
}
