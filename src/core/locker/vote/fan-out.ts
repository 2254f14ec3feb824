/**
 * Whom an attempt asks, when, and who gets its ticket. To a backend, none of this differs from a slow network or a caller
 * that gives up, so no safety rule depends on it.
 *
 * 1. **An attempt first asks only a quorum,** if `endpoint/hedging.ts` finds one that is near and healthy. It asks the deferred
 *    members at once if it loses a vote, and a little later if it is still undecided. After a win, they only get a copy
 *    if the lock lasts.
 * 2. **A waiter's quorum includes every cheap wait queue, and only those get its ticket.** On Redis, etcd and memcached, that keeps
 *    etcd out of a busy key's path. If there is no such quorum, the waiter asks all members, and joins every queue. A queue
 *    that hadn't seen all tickets would give turns in another order: on three Redis servers, waits took 30 times as long.
 * 3. **A waiter doesn't go around the queues that have refused it.** Suppose A reserves the key for an older waiter, and B has no
 *    queue. With C's vote, every newcomer would overtake that waiter.
 * 4. **A majority stays enough.** A's refusal may be due to an orphan, or to a waiter that can only reach A. So if no quorum backs
 *    it, a call only heeds it for a moment. Then it asks all members, and their queues keep the order.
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
 * - "all": no member is deferred.
 */
export type Approach = "quorum" | "newcomer" | "waiter" | "all";

export interface CallState {
  readonly hasTicket: boolean;
  /** The call may take a ticket, and its wait isn't over. */
  readonly waitsInTurn: boolean;
  /** This is the call's last try, and the locker's latest attempt has lost. Asking a quorum would probably just add a round trip. */
  readonly expectsRivals: boolean;
  /** See rule 4. */
  readonly goesAroundQueues: boolean;
}

export function approachOf({ hasTicket, waitsInTurn, expectsRivals, goesAroundQueues }: CallState): Approach {
  if (goesAroundQueues) return "all";
  if (waitsInTurn) return hasTicket ? "waiter" : "newcomer";
  return hasTicket || expectsRivals ? "all" : "quorum";
}

/**
 * For how much longer a call heeds a refusal that no quorum backs (rule 4). It counts from the call's start, so that the calls in
 * the local queue spend this time together. One after the other, they would time out.
 */
export function heedsQueuesForMs({ ofCall }: Wait): number {
  return Math.max(0, Math.min(MAX_HEED_MS, HEED_FRACTION * ofCall.limitMs) - ofCall.waitedMs());
}

/** Every handover briefly looks like an orphan. This outlasts two reservations. */
const MAX_HEED_MS = 250;
/** A short wait must leave time to go around. */
const HEED_FRACTION = 1 / 4;
/** The average delay before a deferred member is asked again. */
const DEFERRED_RETRY_DELAY_MS = 25;
const FAILED: ReadonlySet<VoteState | undefined> = new Set(["quarantined", "fault", "refused"]);

type Attempt = EndpointRequest<AcquireReply> & Omit<Hedged, "askDeferred">;

export class AttemptFanOut implements Hedged {
  /** When a member was last asked. */
  askedAt: Instant;
  readonly #core: LockerCore;
  readonly #locks: AttemptLocks;
  readonly #attempt: Attempt;
  /** The cheap queues, if the first quorum includes all of them. They then keep the order alone. */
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
    if (deferral !== undefined && intersection(queues, deferred) === NO_ENDPOINTS) this.#keepers = queues;

    this.#locks.deferral = deferral;
    this.#locks.untouched = deferred;
    this.#sendTo(complement(deferred));
  }

  /** The endpoints that get the attempt's ticket, if it has one and they have a wait queue. */
  get queues(): EndpointSet {
    return this.#keepers === NO_ENDPOINTS ? complement(NO_ENDPOINTS) : this.#keepers;
  }

  /** The first quorum has no vote to spare, so one lost vote means that the deferred members are needed, unless rule 3 may apply. */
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

  /** True if the cheap queues have all refused, but are no quorum, even with the members that show the same lock (rule 4). */
  isRefusalUnbacked({ rule, states, votes }: Tally): boolean {
    const queues = this.#core.hedging.cheapQueues();
    if (queues === NO_ENDPOINTS || states.some((state, i) => has(queues, i) && state !== "held"))
      return false;

    const fences = votes.map((vote) => (vote?.kind === "held" ? vote.holderFence : undefined));
    const queueFences = fences.filter((fence, i) => fence !== undefined && has(queues, i));
    const refuses = fences.map((fence, i) => has(queues, i) || queueFences.includes(fence));
    return !isEnough(rule, refuses, (each) => each);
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
   * For a member that has replied "held" after the win. Returns true if it was deferred, and will be asked again. Its lock or
   * reservation belongs to a rival attempt that has lost, and will soon be released. Without a retry, the lease would be one
   * member short for its whole life.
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
