/**
 * Decides how many attempts a locker may have in flight. There is no clock or timer here; `attempt-queue.ts` has those.
 *
 * The limit adapts like a congestion window (Jacobson, "Congestion Avoidance and Control", 1988). A fixed one would be
 * too high for a slow store, or would cap the throughput of a fast store that is far away. As in Swift (Kumar et al.,
 * 2020), it follows the delay of the replies, and can fall below one. Silence doesn't lower it: a backend that is down
 * gains nothing from that, and calls should learn of the outage at once.
 */
import { elapsedMs, type Instant } from "../../protocol/time.js";

/** An attempt that a quorum has answered, in time or not. */
export interface AnsweredAttempt {
  readonly sentAt: Instant;
  readonly answeredAt: Instant;
  /** The longest that it could have taken and still won. */
  readonly allowedMs: number;
  /** The limit when it was sent. */
  readonly limit: number;
  /** How much of that limit was in use. */
  readonly load: number;
}

/** Every burst starts with this limit, unless the backends have a backlog. */
export const USUAL_LIMIT = 128;
/** One attempt from each of a hundred hosts can be too many. At this limit, a host has one in flight an eighth of the time. */
const MIN_LIMIT = 1 / 8;

// A backlog is measured as a part of the time that an attempt has to spare, given the distance to the backends.
const NOTICEABLE_PART = 1 / 20;
const QUICK_PART = 1 / 3;
const SLOW_PART = 2 / 3;

/** The growth from one wave of quick attempts to the next, which then still takes at most half of its time. */
const QUICK_GROWTH = 1.5;
/** The growth if attempts are neither quick nor slow. It is small, because their releases add to the backlog a wave later. */
const CAREFUL_GROWTH = 1.05;
/** How fast the estimate of the distance rises, in milliseconds per millisecond, unless a quicker reply refutes it. */
const DISTANCE_DRIFT = 1 / 50;
/** The estimate always leaves some time to spare, so that a late reply never counts as quick. */
const MAX_DISTANCE_PART = 0.95;

/** Longer than a pause and an attempt, or than any backlog that a connection survives. */
const OUTAGE_MS = 20_000;

export class AttemptLimit {
  value: number = USUAL_LIMIT;
  /** How long an attempt takes without a backlog. */
  #distanceMs = Infinity;
  #answeredAt: Instant | undefined;

  /** `hasQueue` is true if calls are waiting for a slot. */
  adapt(attempt: AnsweredAttempt, hasQueue: boolean): void {
    const { allowedMs, limit, load } = attempt;
    const tookMs = elapsedMs(attempt.sentAt, attempt.answeredAt);
    this.#estimateDistance(attempt, hasQueue);
    const distanceMs = Math.min(this.#distanceMs, MAX_DISTANCE_PART * allowedMs);
    const backlog = (tookMs - distanceMs) / (allowedMs - distanceMs);
    const grown = load * (backlog < QUICK_PART ? QUICK_GROWTH : CAREFUL_GROWTH);

    if (backlog > SLOW_PART) {
      // The first slow wave may be a hiccup, or this process may have been blocked. That is no reason to pause.
      const lowest = limit >= USUAL_LIMIT ? 1 : MIN_LIMIT;
      this.value = Math.min(this.value, Math.max(lowest, (load * QUICK_PART) / backlog));
    } else if (backlog > NOTICEABLE_PART && tookMs > 2 * distanceMs) {
      // The unused part of the limit is given up early. If ten hosts filled it until their first slow reply, the backlog
      // would by then be long enough to outlast a lease.
      this.value = grown;
    } else {
      this.value = Math.max(this.value, hasQueue ? grown : USUAL_LIMIT);
    }

    // Beyond the usual limit, distance is no excuse for an attempt that isn't quick.
    if (tookMs >= QUICK_PART * allowedMs)
      this.value = Math.min(this.value, Math.max(USUAL_LIMIT, load / QUICK_GROWTH));
  }

  /**
   * For a limit that overload has lowered. If the backends then stop answering, nothing would raise it again, and each call
   * would wait for the timeouts of all those ahead of it.
   */
  forgetIfSilent(now: Instant): void {
    if (elapsedMs(this.#answeredAt ?? now, now) > OUTAGE_MS) this.value = USUAL_LIMIT;
  }

  /** The backends may be busier by the time of the next burst. */
  endBurst(): void {
    this.value = Math.min(this.value, USUAL_LIMIT);
  }

  #estimateDistance({ sentAt, answeredAt, allowedMs, load }: AnsweredAttempt, hasQueue: boolean): void {
    const tookMs = elapsedMs(sentAt, answeredAt);
    // While calls queue, the backlog never clears. If it came to pass for distance, the limit would add another on top.
    const driftMs = hasQueue ? 0 : DISTANCE_DRIFT * elapsedMs(this.#answeredAt ?? answeredAt, answeredAt);
    this.#answeredAt = answeredAt;

    // If the lowest limit hasn't helped, the delay is not of our making: the backends may have moved further away.
    const isUnavoidable = load === MIN_LIMIT && tookMs < allowedMs;
    this.#distanceMs = isUnavoidable ? tookMs : Math.min(tookMs, this.#distanceMs + driftMs);
  }
}
