/**
 * Decides how many attempts a locker may have in flight. There is no clock or timer here; `attempt-queue.ts`
 * has those.
 *
 * The limit adapts like a congestion window (Jacobson, "Congestion Avoidance and Control", 1988). A fixed one
 * would be too high for a slow store, or would cap the throughput of a fast store that is far away. As in
 * Swift (Kumar et al., 2020), it follows the delay of the replies, and can fall below one.
 *
 * A delay alone doesn't show that we have caused it. Slow commits take as long for one lock as for a hundred,
 * and a lower limit would only cost locks. Two signs tell a backlog apart. It builds up gradually, whereas
 * slow commits already delay the first attempt. And if other hosts share it, even the quickest requests are
 * late: the server has a standing queue (Nichols and Jacobson, "Controlling Queue Delay", 2012).
 */
import { elapsedMs, type Instant } from "../../protocol/time.js";

/** An attempt that a quorum has answered, in time or not. */
export interface AnsweredAttempt {
  readonly sentAt: Instant;
  readonly answeredAt: Instant;
  /** The longest that it could have taken and still won. */
  readonly allowedMs: number;
  readonly hasSignal?: boolean;
  /** The limit when it was sent. */
  readonly limit: number;
  /** How much of that limit was in use. */
  readonly load: number;
}

export interface ServerDelays {
  /** How long even the quickest requests to a quorum take at present, from when they are sent. */
  readonly serverDelayMs: () => number;
  /** The same without the stores on which slow commits could be the cause. */
  readonly queueDelayMs: () => number;
}

/** The state of the attempt queue and of the backends. */
export interface Traffic extends ServerDelays {
  /** Calls are waiting for a slot. */
  readonly hasQueue: boolean;
  /** The attempts that have a slot. */
  readonly inFlight: number;
  /** While callers are aborting: after how long they do. */
  readonly patienceMs?: number | undefined;
}

/** Every burst starts with this limit, unless the backends have a backlog. */
export const USUAL_LIMIT = 128;
/**
 * One attempt from each of a hundred hosts can be too many. At this limit, a host has one in flight an eighth
 * of the time.
 */
const MIN_LIMIT = 1 / 8;

/** A shorter delay may be noise. */
const NOTICEABLE_MS = 100;
// A backlog is measured as a part of the time that an attempt has to spare, given the distance to the
// backends.
const QUICK_PART = 1 / 3;
const TARGET_PART = 1 / 2;
const SLOW_PART = 2 / 3;
/** A renewal waits in the server's queue up to four times, and that queue swings around this length. */
const STANDING_QUEUE_MS = 500;
/**
 * An attempt may take this many times as long as the quickest of the slow ones, since it also waits for other
 * commits.
 */
const ONSET_FACTOR = 3;
/** A backlog of this length is harmless even to a ten-second lease, if its votes may be late. */
const HARMLESS_MS = 2_000;
/**
 * A signal doesn't show when it will abort, so until one has, it counts as the one that our guides advise for
 * request handlers. By the first abort, ten hosts would already have built a backlog that outlasts a lease.
 */
const USUAL_PATIENCE_MS = 3_000;
/**
 * Without a standing queue, a host may have this many attempts in flight, even if commits have slowed down
 * gradually.
 */
const MODEST_LIMIT = 32;

/** The growth from one wave of attempts to the next, while they show no backlog. */
const QUICK_GROWTH = 1.5;
const MAX_GROWTH = 2;
/**
 * How fast the estimate of the distance rises, in milliseconds per millisecond, unless a quicker reply
 * refutes it.
 */
const DISTANCE_DRIFT = 1 / 50;
/** The estimate always leaves some time to spare, so that a late reply never counts as quick. */
const MAX_DISTANCE_PART = 0.95;

export class ConcurrencyLimit {
  value: number = USUAL_LIMIT;
  /** How long an attempt takes without a backlog. */
  #distanceMs = Infinity;
  /** The quickest attempt since the delay became noticeable. */
  #onsetMs = Infinity;
  /** The same, but it isn't forgotten while the limit is lowered. */
  #quickestMs = Infinity;
  #answeredAt: Instant | undefined;

  adapt(attempt: AnsweredAttempt, traffic: Traffic): void {
    const { limit, load } = attempt;
    const { hasQueue } = traffic;
    const tookMs = elapsedMs(attempt.sentAt, attempt.answeredAt);
    this.#estimateDistance(attempt, hasQueue);
    this.#quickestMs = Math.min(this.value < USUAL_LIMIT ? this.#quickestMs : this.#onsetMs, tookMs);

    const usefulMs = tookMs > NOTICEABLE_MS ? this.#usefulMs(attempt, traffic) : Infinity;
    const allowedMs = Math.min(attempt.allowedMs, usefulMs);
    const distanceMs = Math.min(this.#distanceMs, MAX_DISTANCE_PART * allowedMs);
    const backlog = (tookMs - distanceMs) / (allowedMs - distanceMs);
    const isNoticeable = tookMs > distanceMs + Math.max(NOTICEABLE_MS, distanceMs);
    this.#onsetMs = isNoticeable ? Math.min(this.#onsetMs, tookMs) : Infinity;

    if (backlog > SLOW_PART) {
      // The first slow wave may be a hiccup, or this process may have been blocked. That is no reason to
      // pause.
      const lowest = limit >= USUAL_LIMIT ? 1 : MIN_LIMIT;
      this.value = Math.min(this.value, Math.max(lowest, (load * QUICK_PART) / backlog));
    } else if (isNoticeable) {
      this.value = this.#whileDelayed({ tookMs, backlog, load }, traffic);
    } else {
      const grown = backlog < QUICK_PART ? load * QUICK_GROWTH : load;
      this.value = Math.max(this.value, hasQueue ? grown : USUAL_LIMIT);
    }

    // Beyond the usual limit, distance is no excuse for an attempt that isn't quick.
    if (tookMs >= QUICK_PART * allowedMs)
      this.value = Math.min(this.value, Math.max(USUAL_LIMIT, load / QUICK_GROWTH));
  }

  /**
   * For an attempt that a silent quorum has made fail. A long backlog looks just like an outage, and if every
   * host kept sending, it would never clear. After an outage, the first quick replies raise the limit again.
   */
  onSilence(): void {
    this.value = Math.min(this.value, 1);
  }

  /** The backends may be busier by the time of the next burst. */
  endBurst(): void {
    this.value = Math.min(this.value, USUAL_LIMIT);
  }

  /**
   * A backlog that votes and leases survive may still be too long for the callers, who need half of their
   * time for the release. But no limit shortens a commit or the distance, so a few impatient callers must not
   * throttle the others for that.
   */
  #usefulMs({ hasSignal }: AnsweredAttempt, traffic: Traffic): number {
    const mayAbortSoon = hasSignal === true && traffic.queueDelayMs() > NOTICEABLE_MS;
    const patienceMs = traffic.patienceMs ?? (mayAbortSoon ? USUAL_PATIENCE_MS : undefined);
    if (patienceMs === undefined || traffic.serverDelayMs() <= NOTICEABLE_MS) return Infinity;
    return Math.max(patienceMs / 2, ONSET_FACTOR * this.#quickestMs, this.#distanceMs + STANDING_QUEUE_MS);
  }

  /** The limit after an attempt that was slow, but in good time. */
  #whileDelayed(
    { tookMs, backlog, load }: { readonly tookMs: number; readonly backlog: number; readonly load: number },
    { inFlight, queueDelayMs }: Traffic,
  ): number {
    // The unused part of the limit is given up early. If ten hosts filled it until their first slow reply,
    // the backlog would by then be long enough to outlast a lease. That happens once, and the part that is in
    // use stays: when commits get slow, the first reply belongs to an attempt that was alone, and says
    // nothing about the fifty that followed it.
    const used = this.value < USUAL_LIMIT ? this.value : Math.min(this.value, inFlight);

    const targetMs = Math.max(HARMLESS_MS, ONSET_FACTOR * this.#onsetMs);
    const hasStandingQueue = queueDelayMs() > STANDING_QUEUE_MS;
    const wanted = Math.max(scaled(load, targetMs / tookMs), hasStandingQueue ? 1 : MODEST_LIMIT);
    if (wanted < load) return Math.min(used, wanted);

    const grown = hasStandingQueue ? load : Math.min(wanted, scaled(load, TARGET_PART / backlog));
    return Math.max(used, grown);
  }

  #estimateDistance({ sentAt, answeredAt, allowedMs, load }: AnsweredAttempt, hasQueue: boolean): void {
    const tookMs = elapsedMs(sentAt, answeredAt);
    // While calls queue, the backlog never clears. If it came to pass for distance, the limit would add
    // another on top.
    const driftMs = hasQueue ? 0 : DISTANCE_DRIFT * elapsedMs(this.#answeredAt ?? answeredAt, answeredAt);
    this.#answeredAt = answeredAt;

    // A backlog builds up gradually, and shrinks with the limit. So if a long delay appears all at once, or
    // remains at the lowest limit, it is not of our making: the backends may have moved further away.
    const isSudden = this.value >= USUAL_LIMIT && !hasQueue && tookMs > SLOW_PART * allowedMs;
    const isUnavoidable = (isSudden || load === MIN_LIMIT) && tookMs < allowedMs;
    this.#distanceMs = isUnavoidable ? tookMs : Math.min(tookMs, this.#distanceMs + driftMs);
  }
}

/**
 * Heads for `ratio` times the load. The root is taken because the releases add to the backlog a wave later.
 */
function scaled(load: number, ratio: number): number {
  return load * Math.min(Math.sqrt(ratio), MAX_GROWTH);
}
