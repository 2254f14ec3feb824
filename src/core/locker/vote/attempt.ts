/**
 * One attempt to lock a key. It sends an acquire to the backends, counts their replies (`protocol/tally.ts`),
 * raises the counters of those that granted less than the token, and settles as soon as the verdict is known.
 *
 * The terms, such as fence and long lock, are in the glossary of `docs/internals/architecture.md`.
 *
 * `fan-out.ts` decides whom to ask, and when a waiter must leave the key to another. `straggler-wait.ts`
 * can delay a loss or concede early. After a loss, the votes are released (`attempt-locks.ts`).
 */
import type { AcquireReply, AcquireRequest, BackendSession, Ticket, Caller } from "../../store/backend.js";
import {
  countRaise,
  countVote,
  dueRaises,
  giveUp,
  isConfirmed,
  raiseSent,
  startTally,
  toRelease,
  verdict,
  type RaiseVote,
  type Tally,
} from "../../protocol/tally.js";
import { voteWindowMs } from "../../protocol/deadlines.js";
import { longTtlMark } from "../../protocol/owner.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import { trustedTtlMs, validityMs } from "../../protocol/validity.js";
import { BackendError } from "../../errors/errors.js";
import { duplicateFault, type Endpoint, type EndpointRequest } from "../endpoint/endpoint.js";
import type { LockerCore } from "../core.js";
import { add, difference, has, NO_ENDPOINTS, type EndpointSet } from "../endpoint/endpoint-set.js";
import { Deadline } from "../time/deadline.js";
import { Answers } from "./answers.js";
import {
  createAttemptLocks,
  recordConfirmation,
  releaseDelivery,
  touched,
  type AttemptLocks,
} from "./attempt-locks.js";
import { AttemptFanOut, type Approach } from "./fan-out.js";
import { wasTooLate, type AttemptOutcome, type WonAttempt } from "./outcome.js";
import { StragglerWait, type Undecided } from "./straggler-wait.js";

export interface AttemptRequest {
  readonly key: string;
  /** Carries the holder's label; see `protocol/owner.ts`. */
  readonly ownerSuffix: string;
  readonly ttlMs: number;
  /** The time limit. */
  readonly deadlineMs: number;
  /**
   * Asked at the time limit: how much longer a busy server gets. That never makes a vote count for longer.
   */
  readonly moreMs: () => number;
  /** See `protocol/deadlines.ts`. */
  readonly lateVoteMs: number;
  readonly approach: Approach;
  readonly ticket?: Ticket | undefined;
  /**
   * How much longer the caller will wait. It limits the ticket, and tells `straggler-wait.ts` whether a retry
   * will follow.
   */
  readonly waitLeftMs: number;
  /**
   * Called for each backend that replies "held" after a win or a cancellation, because the ticket is then in
   * its wait queue.
   */
  readonly onHeldLate?: ((endpoint: Endpoint) => void) | undefined;
  /**
   * Called when a quorum has replied, and for each raise that the attempt needs, even if they came too late
   * to count.
   */
  readonly onAnswered?: (now: Instant) => void;
}

/**
 * An attempt leaves "voting" exactly once, and that settles its outcome. Replies keep arriving in every
 * phase.
 *
 * - voting → won: a quorum stores the token in time, and the client hasn't stopped. Later grants join the
 *   lease.
 * - voting → lost: a quorum is out of reach, the deadline has passed, the attempt concedes to a rival, or the
 *   client has stopped. All grants, including later ones, are released.
 * - voting → canceled: the caller has aborted, or the locker is closing. This is like "lost", but the caller
 *   also gives up its place in the wait queues.
 */
type Phase = "voting" | "won" | "lost" | "canceled";

/** Starts as soon as it is constructed. Each attempt has its own owner and its own proposal for the token. */
export class RunningAttempt implements Caller, Undecided, EndpointRequest<AcquireReply> {
  readonly kind = "acquire";
  readonly outcome: Promise<AttemptOutcome>;
  readonly #core: LockerCore;
  readonly #request: AttemptRequest;
  readonly #acquire: AcquireRequest;
  readonly #locks: AttemptLocks;
  readonly #startedAt: Instant;
  /** When the lease expires if the attempt wins. Counting from the replies would let it outlive its locks. */
  readonly #validUntil: Instant;
  readonly #answers: Answers<AcquireReply>;
  readonly #fanOut: AttemptFanOut;
  readonly #stragglerWait: StragglerWait;
  /** The latest acquire to each endpoint. */
  readonly #acquires: Promise<unknown>[] = [];
  /** The endpoints that may have had this locker's own orphan on the key when they were asked. */
  #orphansAt: EndpointSet = NO_ENDPOINTS;
  /** The endpoints whose refusal counted as a fault for that reason. */
  #doubted: EndpointSet = NO_ENDPOINTS;
  #hasMetRival = false;
  #hasAskedTwice = false;
  #phase: Phase = "voting";
  #tally: Tally;
  #resolve: ((outcome: AttemptOutcome) => void) | undefined;
  readonly #deadline: Deadline;
  #replyCount = 0;

  constructor(core: LockerCore, request: AttemptRequest) {
    const { endpoints, system, quorum } = core;
    const { key, ticket, ownerSuffix } = request;
    const owner =
      system.newOwner() + longTtlMark(request.ttlMs, core.clockBounds.maxValidityMs) + ownerSuffix;
    const proposal = system.propose();
    // A long lock only gets its full TTL once its call has won; see `recipes/full-ttl.ts`.
    const ttlMs = trustedTtlMs(request.ttlMs, core.clockBounds);

    this.#core = core;
    this.#request = request;
    this.#acquire = { key, owner, ttlMs, proposal, ticket };
    this.#locks = createAttemptLocks({ key, owner, ttlMs }, endpoints.length);
    this.#startedAt = system.now();

    this.#fanOut = new AttemptFanOut(core, this.#locks, this, this.#startedAt);
    this.#fanOut.start(request.approach, request.deadlineMs);

    // The rest of the setup overlaps with the round trip. No reply can arrive before the constructor returns.
    this.#answers = new Answers(core, this.#startedAt);
    this.#stragglerWait = new StragglerWait(core, after(this.#startedAt, request.waitLeftMs), this);

    const wholeMs = validityMs(ttlMs, core.clockBounds);
    this.#validUntil = after(this.#startedAt, wholeMs);
    const winBefore = after(
      this.#startedAt,
      Math.min(wholeMs, voteWindowMs(core.maxAttemptMs, request.lateVoteMs)),
    );
    this.#tally = startTally(endpoints.length, quorum, winBefore);

    this.outcome = new Promise<AttemptOutcome>((resolve) => {
      this.#resolve = resolve;
    });
    const limit = { since: this.#startedAt, deadlineMs: request.deadlineMs, moreMs: request.moreMs };
    this.#deadline = new Deadline(system, limit, () => this.#timeOut());
  }

  get hasWon(): boolean {
    return this.#phase === "won";
  }

  get ttlMs(): number {
    return this.#acquire.ttlMs;
  }

  get #hasFailed(): boolean {
    return this.#phase === "lost" || this.#phase === "canceled";
  }

  /**
   * A grant is still welcome after the win, but a slow backend's queue must not grow while the others run
   * ahead.
   */
  hasGivenUp(): boolean {
    if (this.#locks.stage === "released") return true;
    return (
      this.#phase === "won" &&
      elapsedMs(this.#fanOut.askedAt, this.#core.system.now()) >= this.#request.deadlineMs
    );
  }

  // Sending

  /**
   * After the release has been sent, repeating the acquire would leave a lock behind that nobody releases.
   */
  get repeats(): boolean {
    return this.#locks.stage === "live";
  }

  send(session: BackendSession, endpoint: Endpoint): Promise<AcquireReply> {
    const hidesTicket = this.#acquire.ticket !== undefined && !has(this.#fanOut.queues, endpoint.index);
    const reply = session.acquire(
      hidesTicket ? { ...this.#acquire, ticket: undefined } : this.#acquire,
      this,
    );
    this.#hasAskedTwice ||= this.#acquires[endpoint.index] !== undefined;
    this.#acquires[endpoint.index] = reply;
    if (endpoint.mayHaveOrphanOn(this.#locks.key)) this.#orphansAt = add(this.#orphansAt, endpoint.index);
    return reply;
  }

  // Counting replies

  onReply(reply: AcquireReply, endpoint: Endpoint): void {
    const { quorum, system } = this.#core;
    const locks = this.#locks;

    const doubt = this.#doubtAbout(reply, endpoint);
    const refusal = duplicateFault(endpoint) ?? doubt;
    if (doubt !== undefined) this.#doubted = add(this.#doubted, endpoint.index);
    else if (reply.kind === "held") this.#hasMetRival = true;

    const now = system.now();
    if (++this.#replyCount === quorum) this.#request.onAnswered?.(now);
    this.#answers.record(endpoint, refusal ?? reply, now);

    if (reply.kind === "granted" && locks.stage !== "live") return this.#release(endpoint);
    // The caller's request to leave may have overtaken this acquire. A freed key would then be reserved for
    // nobody.
    if (reply.kind === "held" && this.#phase === "canceled") this.#request.onHeldLate?.(endpoint);
    if (reply.kind === "held" && this.#phase === "won") {
      this.#request.onHeldLate?.(endpoint);
      if (this.#fanOut.asksAgain(endpoint)) return;
    }

    this.#tally = countVote(this.#tally, endpoint.index, refusal === undefined ? reply : FAULT);
    this.#advance(endpoint, now);
  }

  /**
   * Suppose A and B granted an earlier attempt too late, and its releases are slow too. This attempt has a
   * new owner, so both refuse it. If that counted as "held", the caller would skip work that nobody is doing.
   */
  #doubtAbout({ kind }: AcquireReply, endpoint: Endpoint): BackendError | undefined {
    if (kind !== "held") return undefined;
    if (!has(this.#orphansAt, endpoint.index) && !endpoint.mayHaveOrphanOn(this.#locks.key)) return undefined;
    const detail = "it has not confirmed the release of an earlier attempt, so the key may have no holder";
    return new BackendError("BACKEND_TIMEOUT", { backend: endpoint.backend.name, detail });
  }

  onFault(fault: BackendError, endpoint: Endpoint): void {
    const { system } = this.#core;
    const locks = this.#locks;
    // An acquire that had no effect needs no release, unless an extension may have created the lock in the
    // meantime.
    if (fault.effect === "unknown") this.#release(endpoint);
    else if (!locks.extended) locks.untouched = add(locks.untouched, endpoint.index);

    const now = system.now();
    this.#answers.record(endpoint, fault, now);
    this.#tally = countVote(this.#tally, endpoint.index, FAULT);
    this.#advance(endpoint, now);
  }

  /**
   * A busy server keeps working on an acquire after its connection is gone, and no reply tells us when the
   * lock appears.
   */
  onUnanswered(endpoint: Endpoint): void {
    const [{ system }, locks] = [this.#core, this.#locks];
    for (const delayMs of LATE_RELEASE_DELAYS_MS)
      endpoint.deliverLater(delayMs, () =>
        locks.stage === "released" ? releaseDelivery(system, locks) : undefined,
      );
  }

  #onRaised(endpoint: Endpoint, fence: bigint, vote: RaiseVote): void {
    // Under a backlog, the backends clamp a proposal differently, and it is this second round that makes
    // attempts late.
    if (vote !== "fault" && this.#phase !== "won") this.#request.onAnswered?.(this.#core.system.now());
    this.#tally = countRaise(this.#tally, endpoint.index, vote);
    if (vote === "refused") {
      const detail = `its lock (fence ${fence}) was gone before the token could be confirmed`;
      const { name: backend } = endpoint.backend;
      this.#answers.all[endpoint.index] = new BackendError("BACKEND_REFUSED", { backend, detail });
    }
    this.#advance(endpoint, this.#core.system.now());
  }

  /** Runs after every reply or fault. */
  #advance(endpoint: Endpoint, now: Instant): void {
    if (this.#hasFailed) return;

    if (this.#phase === "voting" && this.#fanOut.isTurnedAway(this.#tally)) return this.#lose();
    this.#fanOut.onVote(this.#tally);

    const { token } = this.#tally;
    if (token !== undefined) for (const index of dueRaises(this.#tally)) this.#raise(index, token);

    if (this.#phase === "won") this.#confirm(endpoint.index);
    else this.#decide(now);
  }

  /**
   * Raises a backend's counter to the token. On the wire, that is an extension by 0 ms of this very grant.
   */
  #raise(index: number, token: bigint): void {
    const endpoint = this.#core.endpoints[index];
    const reply = this.#answers.all[index];
    if (endpoint === undefined || reply instanceof BackendError || reply?.kind !== "granted") return;

    const { fence } = reply;
    const { key, owner } = this.#locks;
    this.#tally = raiseSent(this.#tally, index);
    endpoint.send({
      kind: "extend",
      repeats: true,
      send: (session) => session.extend({ key, owner, fence, token, ttlMs: 0, mayHeal: false }, this),
      onReply: ({ kind }) => this.#onRaised(endpoint, fence, kind === "extended" ? "raised" : "refused"),
      onFault: () => this.#onRaised(endpoint, fence, "fault"),
    });
  }

  /**
   * Records that a backend has the lock and stores the token. `mayHeal` later needs to know when, and in
   * which incarnation.
   */
  #confirm(index: number): void {
    const reply = this.#answers.all[index];
    if (!isConfirmed(this.#tally.states[index]) || reply === undefined || !("identity" in reply)) return;

    const { incarnation } = reply.identity;
    const expiresBy = after(this.#answers.at(index), this.#acquire.ttlMs);
    recordConfirmation(this.#locks, index, { expiresBy, incarnation });
  }

  // Deciding

  decideAgain(): void {
    this.#decide(this.#core.system.now());
  }

  #decide(now: Instant): void {
    const tally = this.#tally;
    switch (verdict(tally, now)) {
      case "pending":
        if (this.#stragglerWait.mustYield(tally, now)) this.#lose();
        return;
      case "won":
        return this.#conclude();
      case "lost":
        if (!this.#stragglerWait.awaitsRest(tally, now)) this.#lose();
    }
  }

  #timeOut(): void {
    const { system } = this.#core;
    for (const [endpoint, fault] of this.#answers.timeOut(touched(this.#locks), this.kind)) {
      this.#answers.record(endpoint, fault, system.now());
    }
    this.#tally = giveUp(this.#tally);
    this.#conclude();
  }

  /**
   * Settles without waiting for anything else. If the host was suspended, the grants may have expired long
   * ago, so the verdict is checked again on the clock that notices a suspend. That clock is too expensive to
   * read for every reply.
   */
  #conclude(): void {
    if (verdict(this.#tally, this.#core.system.nowIncludingSuspend()) === "won" && this.#mayWin())
      this.#win();
    else this.#lose();
  }

  #mayWin(): boolean {
    return this.#core.servers.problem() === undefined && this.#isSound();
  }

  /**
   * Checks the lease's invariants, so that a bug in this library fails the attempt instead of granting a
   * lock.
   */
  #isSound(): boolean {
    return this.#core.reporter.isSound(this.#locks.key, {
      token: this.#tally.token ?? 0n,
      fence: highestConfirmedFence(this.#tally),
      quorum: this.#tally.quorum,
      size: this.#core.endpoints.length,
      sentAt: this.#startedAt,
      ttlMs: this.#acquire.ttlMs,
      validUntil: this.#validUntil,
    });
  }

  // Leaving the phase "voting"

  #win(): void {
    const { endpoints, system } = this.#core;
    const { token } = this.#tally;
    if (this.#phase !== "voting" || token === undefined) return;
    this.#phase = "won";

    for (const endpoint of endpoints) this.#confirm(endpoint.index);
    const grant: WonAttempt = {
      locks: this.#locks,
      token,
      ttlMs: this.#acquire.ttlMs,
      wonAt: system.now(),
      validUntil: this.#validUntil,
      votes: () => this.#answers.reports(touched(this.#locks)),
    };
    this.#finish({ kind: "won", grant });
  }

  /** Stops voting, and releases every grant. Does nothing once the attempt has settled. */
  cancel(): void {
    this.#lose("canceled");
  }

  #lose(failure: "lost" | "canceled" = "lost"): void {
    if (this.#phase !== "voting") return;
    const isCanceled = failure === "canceled";
    this.#phase = failure;

    const [tally, answers, locks, startedAt] = [this.#tally, this.#answers.all, this.#locks, this.#startedAt];
    const votes = this.#answers.reports(touched(this.#locks));
    const now = this.#core.system.now();

    locks.stage = "released";
    locks.mayPassForHolder = !this.#hasMetRival;
    const ticket = isCanceled ? undefined : this.#ticketAt(now);
    // A doubted refusal has locked nothing. Releasing it would make the next attempt doubt too, without end.
    const mayBeLocked = difference(touched(locks), this.#doubted);
    const { queues } = this.#fanOut;
    for (const index of toRelease(tally)) {
      const endpoint = this.#core.endpoints[index] as Endpoint;
      if (has(mayBeLocked, index)) this.#release(endpoint, has(queues, index) ? ticket : undefined);
    }

    this.#finish({
      kind: "lost",
      tally,
      votes,
      queues,
      queueTrouble: this.#fanOut.queueTrouble(tally),
      tooLateMs: wasTooLate(tally, votes, now) ? elapsedMs(startedAt, now) : undefined,
      overrunMs: this.#deadline.overrunMs,
      mayHaveGranted: ({ index }) => mayHaveGranted(answers[index]),
      released: () => this.#awaitReleases(),
    });
  }

  /**
   * Releases what an acquire may have locked. The locks of a lease that is live or lost stay: see `Stage`.
   */
  #release(endpoint: Endpoint, ticket?: Ticket): void {
    if (this.#locks.stage !== "released") return;
    const send = (): Promise<unknown> =>
      endpoint.deliver(releaseDelivery(this.#core.system, this.#locks, ticket));

    // If an earlier release has found the lock, another would only add to the backlog that made the grant
    // late. But after a second acquire or an extension, that release may have found the other request's lock.
    const isGone = (reply: unknown): boolean =>
      reply === "released" && !this.#hasAskedTwice && !this.#locks.extended;
    const releases = (this.#locks.releases ??= []);
    const earlier = releases[endpoint.index];
    releases[endpoint.index] = earlier?.then((reply) => (isGone(reply) ? reply : send()), send) ?? send();
  }

  /** See `LostAttempt.released`. */
  #awaitReleases(): Promise<void> {
    const { endpoints, servers } = this.#core;
    const free = new Set<Endpoint>();
    return new Promise((resolve) => {
      const awaitEndpoint = async (endpoint: Endpoint): Promise<void> => {
        // `onFault` handles a failure.
        await this.#acquires[endpoint.index]?.catch(() => undefined);
        await this.#locks.releases?.[endpoint.index];
        free.add(endpoint);
        if (servers.areEnough((each) => free.has(each))) resolve();
      };
      void Promise.all(endpoints.filter((each) => each.isConnected).map(awaitEndpoint)).then(() => resolve());
    });
  }

  /** The caller's ticket, shortened to what is left of its wait. */
  #ticketAt(now: Instant): Ticket | undefined {
    const { ticket, waitLeftMs } = this.#request;
    if (ticket === undefined) return undefined;

    const leftMs = waitLeftMs - elapsedMs(this.#startedAt, now);
    // Backends count in whole milliseconds, so they wouldn't agree on whether a shorter ticket is still
    // valid.
    return leftMs >= 1 ? { ...ticket, waitsMs: Math.min(ticket.waitsMs, leftMs) } : undefined;
  }

  /** Stops every timer that could decide again. */
  #finish(result: AttemptOutcome): void {
    this.#deadline.cancel();
    this.#stragglerWait.stop();
    this.#resolve?.(result);
    this.#resolve = undefined;
  }
}

function highestConfirmedFence({ states, votes }: Tally): bigint {
  // Collecting the fences in an array would cost a busy locker 3% of its time.
  let fence = 0n;
  for (let i = 0; i < votes.length; i++) {
    const vote = votes[i];
    if (vote?.kind === "granted" && states[i] === "known" && vote.fence > fence) fence = vote.fence;
  }
  return fence;
}

function mayHaveGranted(answer: AcquireReply | BackendError | undefined): boolean {
  return answer instanceof BackendError || answer?.kind === "granted";
}

/**
 * Counted from the fault. Few, since the server is probably overloaded. A lock that appears even later
 * expires.
 */
const LATE_RELEASE_DELAYS_MS = [250, 1_000, 4_000];
const FAULT = { kind: "fault" } as const;
