/** One extension of a lease. It is sent to all listed servers, and decided by `protocol/extension.ts`. */
import type { BackendSession, ExtendReply, Caller } from "../../store/backend.js";
import { voteWindowMs } from "../../protocol/deadlines.js";
import { extensionVerdict, mayHeal, type ExtendVote } from "../../protocol/extension.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import type { BackendError, VoteReport } from "../../errors/errors.js";
import { duplicateFault, type Endpoint, type EndpointRequest } from "../endpoint/endpoint.js";
import { voteReport } from "../endpoint/vote-report.js";
import type { LockerCore } from "../core.js";
import { confirmation, recordConfirmation, releaseDelivery, type AttemptLocks } from "./attempt-locks.js";
import { Answers } from "./answers.js";
import { Deadline } from "../time/deadline.js";
import { allEndpoints, has, NO_ENDPOINTS, type EndpointSet } from "../endpoint/endpoint-set.js";

/** "over" means that the lease expired or was released during the extension. */
export interface ExtensionOutcome {
  readonly kind: "extended" | "failed" | "revoked" | "over";
  /** The votes known at the time of the call. It is a function because most extensions have no listener. */
  readonly votes: () => readonly VoteReport[];
  /** Resolves when the backends outside the quorum have answered too, which may be never. */
  readonly allAnswered: () => Promise<void>;
}

export interface ExtensionRequest {
  readonly locks: AttemptLocks;
  readonly token: bigint;
  readonly ttlMs: number;
  readonly deadlineMs: number;
  /** See `protocol/deadlines.ts`. */
  readonly lateVoteMs: number;
  /** Called if the deadline has passed, but a late vote may still count. */
  readonly onOverdue?: (outcome: Pick<ExtensionOutcome, "votes">) => void;
  /**
   * Read before the first request. The new validity counts from here, because no backend can have started
   * earlier.
   */
  readonly sentAt: Instant;
  readonly validUntil: Instant;
}

/** Extends the lease on all listed backends. Resolves as soon as the outcome is known; never rejects. */
export function extendEverywhere(core: LockerCore, request: ExtensionRequest): Promise<ExtensionOutcome> {
  if (core.servers.isRefused) {
    // The next extension may succeed, if the survey finds the other stamp gone.
    void core.servers.survey();
    const votes = core.endpoints.map((endpoint) => voteReport(endpoint, endpoint.otherStamp, 0));
    return Promise.resolve({ kind: "failed", votes: () => votes, allAnswered: () => Promise.resolve() });
  }
  return new Promise((resolve) => new RunningExtension(core, request, resolve).start());
}

class RunningExtension implements Caller, EndpointRequest<ExtendReply> {
  readonly kind = "extend";
  /**
   * An extension can take several round trips. If each waited in a queue, new callers could cost a holder its
   * lease.
   */
  readonly isUrgent = true;
  readonly #core: LockerCore;
  readonly #request: ExtensionRequest;
  /** Undefined once the outcome is known. */
  #resolve: ((outcome: ExtensionOutcome) => void) | undefined;
  readonly #sent: EndpointSet;
  readonly #answers: Answers<ExtendReply>;
  readonly #votes: (ExtendVote | undefined)[];
  #deadline: Deadline | undefined;
  #isOverdue = false;
  #onAnswer: (() => void) | undefined;

  constructor(core: LockerCore, request: ExtensionRequest, resolve: (outcome: ExtensionOutcome) => void) {
    const { endpoints } = core;
    const { locks, ttlMs } = request;
    this.#core = core;
    this.#request = request;
    this.#resolve = resolve;
    this.#sent = allEndpoints(endpoints.length);
    this.#answers = new Answers(core, request.sentAt);
    this.#votes = endpoints.map(() => undefined);
    locks.extended = true;
    locks.longestTtlMs = Math.max(locks.longestTtlMs, ttlMs);
  }

  start(): void {
    const { system, maxAttemptMs } = this.#core;
    const { sentAt, lateVoteMs } = this.#request;
    // A later confirmation wouldn't count, and the time is better spent on a retry.
    const deadlineMs = Math.min(this.#request.deadlineMs, voteWindowMs(maxAttemptMs, lateVoteMs));
    const moreMs = (): number => this.#awaitLateVote();
    this.#deadline = new Deadline(system, { since: sentAt, deadlineMs, moreMs }, () => this.#timeOut());
    // An extension can create the lock where the acquire never went, so the release must go there too.
    this.#request.locks.untouched = NO_ENDPOINTS;
    for (const endpoint of this.#core.endpoints) endpoint.send(this);
  }

  /**
   * Returns the time for which a vote still counts. The holder learns of the risk now, and not only after
   * that time.
   */
  #awaitLateVote(): number {
    const { sentAt, lateVoteMs, onOverdue } = this.#request;
    const leftMs = lateVoteMs - elapsedMs(sentAt, this.#core.system.now());
    if (leftMs >= 1 && !this.#isOverdue) onOverdue?.({ votes: () => this.#answers.reports(this.#sent) });
    this.#isOverdue = true;
    return leftMs;
  }

  /** A backend outside the quorum gets the whole deadline too. */
  hasGivenUp(): boolean {
    const { sentAt, deadlineMs, locks } = this.#request;
    if (locks.stage === "released") return true;
    return this.#resolve === undefined && elapsedMs(sentAt, this.#core.system.now()) >= deadlineMs;
  }

  /**
   * After the release has been sent, repeating the extension could leave a lock behind that nobody releases.
   */
  get repeats(): boolean {
    return this.#request.locks.stage === "live";
  }

  send(session: BackendSession, endpoint: Endpoint): Promise<ExtendReply> {
    const { locks, token, ttlMs, sentAt } = this.#request;
    const heal = mayHeal(confirmation(locks, endpoint.index), endpoint.identity?.incarnation, sentAt);
    return session.extend({ key: locks.key, owner: locks.owner, ttlMs, token, mayHeal: heal }, this);
  }

  onReply(reply: ExtendReply, endpoint: Endpoint): void {
    const { system } = this.#core;
    const { locks, ttlMs } = this.#request;
    const refusal = duplicateFault(endpoint);

    const now = system.now();
    this.#answers.record(endpoint, refusal ?? reply, now);

    if (reply.kind === "extended" || reply.kind === "recreated") {
      // The release may have overtaken this extension, which then put the lock back. So release it again.
      if (locks.stage === "released") void endpoint.deliver(releaseDelivery(system, locks));
      else if (refusal === undefined) {
        const expiresBy = after(now, ttlMs);
        recordConfirmation(locks, endpoint.index, { expiresBy, incarnation: reply.identity.incarnation });
      }
    }

    this.#count(endpoint, reply.kind, now);
  }

  onFault(fault: BackendError, endpoint: Endpoint): void {
    const { system } = this.#core;
    const now = system.now();
    if (this.#request.locks.stage === "released" && fault.effect === "unknown")
      void endpoint.deliver(releaseDelivery(system, this.#request.locks), { hasFailed: true });
    this.#answers.record(endpoint, fault, now);
    this.#count(endpoint, "fault", now);
  }

  #count(endpoint: Endpoint, vote: ExtendVote, now: Instant): void {
    this.#votes[endpoint.index] ??= vote;
    if (this.#resolve !== undefined) this.#decide(now);
    this.#onAnswer?.();
  }

  #decide(now: Instant): void {
    const { endpoints, servers, quorum, maxAttemptMs, system } = this.#core;
    const { sentAt, validUntil, lateVoteMs } = this.#request;
    if (servers.isRefused) return this.#settle("failed");

    // An endpoint may turn out to be a duplicate after its vote was counted, and no server may vote twice.
    const votes = this.#votes;
    for (const { index, duplicateOf } of endpoints)
      if (votes[index] !== undefined && duplicateOf !== undefined) votes[index] = "fault";

    const confirmBefore = after(sentAt, voteWindowMs(maxAttemptMs, lateVoteMs));
    const extension = { quorum, validUntil, confirmBefore, votes };
    let verdict = extensionVerdict(extension, now);

    // The lease may have expired while the host was suspended. The clock that notices this is expensive, so
    // only a success is checked against it.
    if (verdict === "extended") verdict = extensionVerdict(extension, system.nowIncludingSuspend());
    if (verdict !== "pending") this.#settle(verdict === "expired" ? "over" : verdict);
  }

  #settle(kind: ExtensionOutcome["kind"]): void {
    this.#deadline?.cancel();
    this.#resolve?.({
      kind,
      votes: () => this.#answers.reports(this.#sent),
      allAnswered: () => this.#allAnswered(),
    });
    this.#resolve = undefined;
  }

  async #allAnswered(): Promise<void> {
    while (this.#votes.some((vote, index) => vote === undefined && has(this.#sent, index))) {
      await new Promise<void>((resolve) => (this.#onAnswer = resolve));
    }
  }

  #timeOut(): void {
    for (const [endpoint, fault] of this.#answers.timeOut(this.#sent, this.kind)) {
      if (this.#resolve !== undefined) this.onFault(fault, endpoint);
    }
  }
}
