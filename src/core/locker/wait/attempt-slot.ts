/**
 * A call's use of the `AttemptQueue`: how long it waits for a slot, how long its attempt may keep that slot,
 * and what the queue learns from the outcome. None of this matters unless the backends are slow.
 */
import { voteWindowMs } from "../../protocol/deadlines.js";
import { elapsedMs, instant, type Instant } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import type { AttemptRequest } from "../vote/attempt.js";
import { isRefusal, type AttemptOutcome } from "../vote/outcome.js";
import type { AttemptQueue } from "./attempt-queue.js";
import { isAborted, waitLeftMs, type Call } from "./call.js";
import type { RetryWindow } from "./retry-window.js";

export class AttemptSlot {
  readonly #call: Call;
  readonly #queue: AttemptQueue;
  readonly #retryWindow: RetryWindow;
  /** When the call asked for its current slot, if it had to wait for it. */
  #queuedAt: Instant | undefined;
  #sentAt = instant(0);

  constructor(call: Call, retryWindow: RetryWindow) {
    this.#call = call;
    this.#queue = call.context.attemptQueue;
    this.#retryWindow = retryWindow;
  }

  /** For how much longer the call may start attempts. */
  timeLeftMs(): number {
    const window = this.#retryWindow;
    return Math.max(waitLeftMs(this.#call), window.leftMs(), this.#lateVoteLeftMs(window.since));
  }

  tryEnter(): boolean {
    this.#queuedAt = undefined;
    return this.#queue.tryEnter(this.#call.kind.waits === "urgent");
  }

  /** Resolves to true with a slot, or to false once no time is left, or after an interruption. */
  enter(): Promise<boolean> {
    const { core, wait, interruption } = this.#call;
    this.#queuedAt = core.system.now();
    // A step that doesn't wait for a holder, such as the try of one of several keys, keeps its place for as
    // long as its call waits.
    const leftMs = (): number => Math.max(this.timeLeftMs(), wait.ofCall.leftMs());
    return this.#queue.enter(wait.ofCall, leftMs, interruption);
  }

  /** The call must have a slot. Returns the time limit of its attempt. */
  startAttempt(now: Instant): Pick<AttemptRequest, "deadlineMs" | "overtimeMs" | "onAnswered"> {
    const { core, options, lateVoteMs } = this.#call;
    const deadlineMs = Math.min(core.timeLimitMs(options.ttlMs), voteWindowMs(core.maxAttemptMs, lateVoteMs));
    this.#sentAt = now;
    return {
      deadlineMs,
      overtimeMs: () => Math.max(this.#lateVoteLeftMs(now), this.#backlogLeftMs(now)),
      onAnswered: this.#queue.measure(now, Math.max(deadlineMs, lateVoteMs), options.signal !== undefined),
    };
  }

  leave(outcome: AttemptOutcome): void {
    if (outcome.kind === "lost") {
      const since = this.#queuedAt ?? this.#sentAt;
      if (!isRefusal(outcome)) this.#queue.onGivingUp(since);
      if (isQuorumSilent(this.#call.core)) this.#queue.onSilence();
      if (isAborted(this.#call)) this.#queue.onAbort(since);
    }
    this.#queue.leave(this.#sentAt);
  }

  /**
   * On one durable server, a slot or a reply may take as long as a vote counts, provided that the call is
   * waiting anyway, or the server is answering other attempts. Giving up would only add to its backlog.
   */
  #lateVoteLeftMs(since: Instant): number {
    const { core, lateVoteMs } = this.#call;
    const now = core.system.now();
    const wantedMs = Math.max(
      waitLeftMs(this.#call),
      core.retryWindowMs - this.#queue.unansweredMs(since, now),
    );
    return Math.min(wantedMs, lateVoteMs - elapsedMs(since, now));
  }

  /**
   * A throttled attempt keeps its slot although its votes no longer count. The next one would only join the
   * backlog.
   */
  #backlogLeftMs(since: Instant): number {
    const { core, options } = this.#call;
    if (!this.#queue.isThrottled) return 0;
    return Math.min(core.retryWindowMs, options.ttlMs / 2) - elapsedMs(since, core.system.now());
  }
}

/** True if every quorum has a backend that has owed a reply for as long as any attempt may take. */
export function isQuorumSilent({ servers, system, timeLimitMs }: LockerCore): boolean {
  const [now, limitMs] = [system.now(), timeLimitMs(Infinity)];
  return !servers.areEnough((each) => Math.ceil(each.awaitedMs(now)) < limitMs);
}
