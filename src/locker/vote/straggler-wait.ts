/** How long an attempt without a quorum waits for the answers that are missing. */
import type { AcquireReply } from "../../store/backend.js";
import { failureReason, type Tally, type VoteState } from "../../protocol/tally.js";
import type { Instant, Timer } from "../../protocol/time.js";
import { BackendError } from "../../errors/errors.js";
import type { LockerCore } from "../core.js";
import { READ_MS } from "../time/waiting.js";

/** An attempt, as the rules see it that make it wait. */
export interface Undecided {
  decideAgain(): void;
}

/** Votes that may still count. */
const OPEN: ReadonlySet<VoteState> = new Set(["unanswered", "granted", "behind", "raising", "known"]);

export class StragglerWait {
  readonly #core: LockerCore;
  /** The attempt may be the only one of its caller. */
  readonly #doesNotWait: boolean;
  readonly #attempt: Undecided;
  #timer: Timer | undefined;
  /** The process has read its sockets since the answers became late. After a stall all answers lie unread. */
  #wereRead = false;

  constructor(core: LockerCore, doesNotWait: boolean, attempt: Undecided) {
    this.#core = core;
    this.#doesNotWait = doesNotWait;
    this.#attempt = attempt;
  }

  /** Two attempts that wait for the same silent members would block each other until their deadlines. */
  mustYield({ states, quorum }: Tally, now: Instant): boolean {
    if (!states.includes("held")) return false;
    const spare = states.filter((state) => OPEN.has(state)).length - quorum;
    const lateInMs = this.#lateInMs(states, now, this.#doesNotWait)[spare];
    return lateInMs !== undefined && !this.#waits(lateInMs);
  }

  /** True if an attempt that is lost needs the other answers nevertheless. */
  awaitsRest(
    tally: Tally,
    answers: readonly (AcquireReply | BackendError | undefined)[],
    now: Instant,
  ): boolean {
    const { states } = tally;
    if (!states.includes("unanswered")) return false;
    const mayBeNew = (state: VoteState, i: number): boolean =>
      state === "unanswered" || state === "quarantined" || isNotAMember(answers[i]);
    // New servers start only when all of them were seen.
    if (this.#core.membership.mayBootstrap && states.every(mayBeNew)) return true;
    // The only attempt of a caller must know whether it had votes: that tells a split vote from a held lock.
    if (!this.#doesNotWait || failureReason(tally) !== "held") return false;
    return this.#waits(Math.max(...this.#lateInMs(states, now, false)));
  }

  stop(): void {
    if (this.#timer !== undefined) this.#core.system.cancelTimer(this.#timer);
  }

  /** The times until the missing answers are suspiciously late, the shortest first. */
  #lateInMs(states: Tally["states"], now: Instant, doesNotWait: boolean): readonly number[] {
    return this.#core.endpoints
      .filter(({ index }) => states[index] === "unanswered")
      .map((endpoint) => endpoint.suspectInMs(now, doesNotWait))
      .sort((a, b) => a - b);
  }

  /** Lets the attempt decide again when an answer is late. Returns false if it is late already. */
  #waits(lateInMs: number): boolean {
    const isLate = lateInMs <= 0;
    if (isLate && this.#wereRead) return false;
    this.stop();
    this.#timer = this.#core.system.startTimer("work", isLate ? READ_MS : lateInMs, () => {
      this.#wereRead = isLate;
      this.#attempt.decideAgain();
    });
    return true;
  }
}

function isNotAMember(answer: AcquireReply | BackendError | undefined): boolean {
  return answer instanceof BackendError && answer.code === "BACKEND_NOT_A_MEMBER";
}
