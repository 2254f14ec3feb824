/**
 * Decides how long an attempt without a quorum waits for the remaining replies. This affects only speed and
 * error messages, not safety.
 */
import {
  failureReason,
  isRefusalUnconfirmed,
  mayConfirm,
  type Tally,
  type VoteState,
} from "../../protocol/tally.js";
import { isEnough } from "../../protocol/quorum.js";
import { elapsedMs, type Instant, type Timer } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import { READ_MS } from "../time/deadline.js";

/** An attempt that is waiting for a timer. */
export interface Undecided {
  decideAgain(): void;
}

export class StragglerWait {
  readonly #core: LockerCore;
  readonly #waitEndsAt: Instant;
  readonly #attempt: Undecided;
  #timer: Timer | undefined;
  /**
   * Whether the process has read its sockets since the replies became late. After a stall, they may only be
   * unread.
   */
  #wereRead = false;

  constructor(core: LockerCore, waitEndsAt: Instant, attempt: Undecided) {
    this.#core = core;
    this.#waitEndsAt = waitEndsAt;
    this.#attempt = attempt;
  }

  /**
   * True if the attempt should release its votes, because it could only win with a backend whose reply is
   * overdue. Otherwise starts a timer for when that will be so.
   *
   * Suppose A votes for us, B votes for a rival, and C hangs. Both attempts could still win with C, so they
   * would block each other until their deadlines.
   */
  mustYield(tally: Tally, now: Instant): boolean {
    const { states } = tally;
    if (!states.includes("held") || isRefusalUnconfirmed(tally)) return false;

    // The attempt may be able to do without the first replies that become overdue.
    const allowsForDial = this.#isWaitOver(now);
    const usableForMs = this.#core.endpoints.map((endpoint) => {
      const state = states[endpoint.index] as VoteState;
      if (state === "unanswered") return endpoint.overdueInMs(now, { allowsForDial });
      return mayConfirm(state) ? Infinity : -Infinity;
    });
    const isOutOfReachIn = (ms: number): boolean =>
      !isEnough(tally.quorum, usableForMs, (forMs) => forMs > ms);
    const lateInMs = usableForMs
      .filter((_, i) => states[i] === "unanswered")
      .sort((a, b) => a - b)
      .find(isOutOfReachIn);
    return lateInMs !== undefined && !this.#waits(lateInMs);
  }

  /** True if an attempt that has lost should still wait for the remaining replies. May start a timer. */
  awaitsRest(tally: Tally, now: Instant): boolean {
    const { states } = tally;
    if (!states.includes("unanswered")) return false;
    // Suppose A is down, B has refused, and C is slower than B. Giving up now would report a held lock as an
    // outage.
    if (isRefusalUnconfirmed(tally)) return true;

    // A caller whose wait is over retries after a split vote, but not if the lock is held. It can only
    // distinguish the two by knowing whether it got any votes itself. Likewise, a minimum hold only waits
    // out a quarantine if the other servers show that nobody has the key.
    const reason = failureReason(tally);
    if (!this.#isWaitOver(now) || (reason !== "held" && reason !== "quarantined")) return false;
    const missing = this.#core.endpoints.filter(({ index }) => states[index] === "unanswered");
    return this.#waits(Math.max(...missing.map((endpoint) => endpoint.overdueInMs(now))));
  }

  stop(): void {
    if (this.#timer !== undefined) this.#core.system.cancelTimer(this.#timer);
  }

  #isWaitOver(now: Instant): boolean {
    return elapsedMs(now, this.#waitEndsAt) < 1;
  }

  /** Has the attempt decide again once a reply is overdue. Returns false if it already is. */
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
