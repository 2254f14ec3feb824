/**
 * Stops requests to a backend that has stopped replying, so that they don't pile up without bound. The
 * concurrency limit can't do that while the other backends form a quorum, since every attempt is then
 * answered at once.
 */
import { elapsedMs, type Instant, type System, type Timer } from "../../protocol/time.js";
import { READ_MS } from "../time/deadline.js";

/**
 * The limit on pending requests for a backend that the quorum can do without, once it is silent for
 * {@link SILENCE_MS}.
 */
const MAX_IF_SILENT = 512;
/** This is short, because a busy locker sends thousands of requests a second. */
const SILENCE_MS = 100;
/** The limit for any backend, even one that is replying. */
const MAX_PENDING = 16_384;
const PROBE_EVERY_MS = 1_000;

export interface BreakerOptions {
  /** How long the backend has owed a reply. */
  readonly silentMs: (now: Instant) => number;
  /** True if the other backends form a quorum that replies in much less than `waitedMs`. */
  readonly isSpare: (waitedMs: number) => boolean;
}

/**
 * Why a request is not sent: the backend has stopped replying, or this process sends more than it can answer.
 */
export type ShedReason = "silent" | "overloaded";

export class CircuitBreaker {
  readonly #system: System;
  readonly #options: BreakerOptions;
  /** When the breaker opened, or last let a probe through. Undefined while it is closed. */
  #probedAt: Instant | undefined;
  #opening: Timer | undefined;

  constructor(system: System, options: BreakerOptions) {
    this.#system = system;
    this.#options = options;
  }

  /** Undefined if a further request may be sent while `pending` requests are unanswered. */
  shedReason(pending: number): ShedReason | undefined {
    if (pending < MAX_IF_SILENT) return undefined;

    const now = this.#system.now();
    const silentMs = this.#options.silentMs(now);
    const isSilent = silentMs >= SILENCE_MS;
    if (pending >= MAX_PENDING) return isSilent ? "silent" : "overloaded";
    if (!isSilent || !this.#options.isSpare(silentMs)) return undefined;

    if (this.#probedAt === undefined) {
      // After a stall of this process, the replies may have arrived without having been read.
      this.#opening ??= this.#system.startTimer("watch", READ_MS, () => (this.#probedAt = now));
      return undefined;
    }

    // If the pending requests were lost, only a probe can close the breaker.
    if (elapsedMs(this.#probedAt, now) <= PROBE_EVERY_MS) return "silent";
    this.#probedAt = now;
    return undefined;
  }

  /** Call this for every reply, and when the endpoint is closed. */
  close(): void {
    if (this.#opening === undefined) return;
    this.#system.cancelTimer(this.#opening);
    this.#opening = undefined;
    this.#probedAt = undefined;
  }
}
