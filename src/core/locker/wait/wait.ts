/**
 * A call's one deadline. A call has one `Wait`, however many locks it takes.
 *
 * 1. The call's time is `waitMs`. A try doesn't wait for a holder, and gives the servers five seconds.
 * 2. That time only starts to run once the locker has made its first contact (`servers/first-contact.ts`).
 * 3. A grace follows, in which the call may finish what it has begun. It is short if the servers are silent,
 *    and lasts up to a second while they keep answering. Without it, the turn at a busy key would always go
 *    to a call that has no time left to take it.
 *
 * With the option `retry`, each try has a deadline of its own (`tries.ts`).
 *
 * Rules 2 and 3 can postpone the end, so ask again when a timer fires: pass a function to `within`, or as a
 * `Deadline`'s `overtimeMs`.
 */
import { elapsedMs, type Instant } from "../../protocol/time.js";
import { MAX_GRACE_MS, MIN_GRACE_MS } from "../../tuning/constants.js";
import type { LockerContext } from "../context.js";

/**
 * Methods that say what is left give whole milliseconds, rounded up. So they are only 0 once that is over.
 */
export class Wait {
  /** The length of the whole wait. 0 for a call that doesn't wait, but not for one whose time is up. */
  readonly limitMs: number;
  /** The wait of the whole call. That is this one, unless it came from {@link Wait.forStep}. */
  readonly ofCall: Wait;
  readonly startedAt: Instant;
  #tryStartedAt: Instant;
  readonly #context: LockerContext;
  #outlastsCall = false;
  #lostAttempts = 0;
  #retries = 0;
  #earlierAttempts = 0;

  constructor(context: LockerContext, limitMs: number, ofCall?: Wait) {
    this.#context = context;
    this.limitMs = limitMs;
    this.ofCall = ofCall ?? this;
    // With the cheap clock, a suspend before the call would count as waiting.
    this.startedAt = context.system.nowIncludingSuspend();
    this.#tryStartedAt = this.startedAt;
  }

  /** How many attempts the call has lost, in all of its steps. */
  get lostAttempts(): number {
    return this.ofCall.#lostAttempts;
  }

  /** How many tries have followed the first. */
  get retries(): number {
    return this.ofCall.#retries;
  }

  /** The attempts of the tries before the current one. */
  get earlierAttempts(): number {
    return this.ofCall.#earlierAttempts;
  }

  onLostAttempt(): void {
    this.ofCall.#lostAttempts++;
  }

  /** `attempts` counts those of all tries so far. */
  startNextTry(attempts: number): void {
    this.#retries++;
    this.#earlierAttempts = Math.max(this.#earlierAttempts, attempts);
    this.#tryStartedAt = this.#context.system.nowIncludingSuspend();
  }

  /** The time since the call began, including any first contact. */
  waitedMs(at: Instant = this.#context.system.nowIncludingSuspend()): number {
    return elapsedMs(this.startedAt, at);
  }

  /** For how much longer the call waits for a holder. */
  leftMs(at: Instant = this.#context.system.nowIncludingSuspend()): number {
    const leftMs = this.limitMs === 0 ? 0 : wholeMs(this.limitMs - this.#spentMs(at));
    return leftMs === 0 || this.ofCall === this ? leftMs : Math.min(leftMs, this.mayStartForMs(at));
  }

  /** What is left of the call's time, before its grace. */
  timeLeftMs(now: Instant = this.#context.system.now()): number {
    return wholeMs(this.#untilTimeIsUpMs(now));
  }

  /** The time until the deadline, which is the end of the grace. */
  deadlineInMs(now: Instant = this.#context.system.now()): number {
    return this.#graceLeftMs(now, MAX_GRACE_MS);
  }

  /**
   * For how much longer the call may start an attempt. A later one would only add to the servers' backlog.
   */
  mayStartForMs(now: Instant = this.#context.system.now()): number {
    const neededMs = Math.min(this.#context.servers.quorumLatencyMs(), MAX_GRACE_MS / 2);
    return this.#graceLeftMs(now, MAX_GRACE_MS - neededMs);
  }

  /** A separate wait for one step of the call, such as the try of one permit. It has the call's deadline. */
  forStep(limitMs: number): Wait {
    return new Wait(this.#context, limitMs, this.ofCall);
  }

  /** The same for a semaphore's line. It may outlast the call, because it also asks for later callers. */
  forLine(limitMs: number): Wait {
    const step = this.forStep(limitMs);
    step.#outlastsCall = limitMs > 0;
    return step;
  }

  #graceLeftMs(now: Instant, longestMs: number): number {
    const timeLeftMs = this.#untilTimeIsUpMs(now);
    if (timeLeftMs + MIN_GRACE_MS > 0) return wholeMs(timeLeftMs + MIN_GRACE_MS);
    return wholeMs(Math.min(timeLeftMs + longestMs, this.#context.servers.quorumOverdueInMs(now)));
  }

  /** Negative afterwards. */
  #untilTimeIsUpMs(now: Instant): number {
    const { ofCall } = this;
    const ofCallMs = (ofCall.limitMs || this.#context.tryMs) - ofCall.#spentMs(now);
    return this.#outlastsCall ? Math.max(ofCallMs, this.limitMs - this.#spentMs(now)) : ofCallMs;
  }

  #spentMs(at: Instant): number {
    return Math.min(elapsedMs(this.#tryStartedAt, at), this.#context.servers.firstContact.endedAgoMs(at));
  }
}

function wholeMs(ms: number): number {
  return Math.max(0, Math.ceil(ms));
}
