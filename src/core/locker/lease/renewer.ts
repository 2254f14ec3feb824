/**
 * The clock of one locker's leases: it tells each lease when it is due, for a renewal or for its expiry.
 *
 * Timers stand still while the host is suspended, so its one timer never runs for long. A tick looks at all
 * leases four times a second, and notes those that are due before the next tick. Most end before they are.
 */
import { createLimiter, type Limiter } from "../../batching/limiter.js";
import type { Instant, System, Timer } from "../../protocol/time.js";

export interface Watched {
  readonly renewal: {
    readonly dueAt: number;
    /** Must move `dueAt` past `now`, or remove the lease. */
    onDue(now: Instant): void;
    onTick(now: Instant): void;
  };
}

const TICK_MS = 250;
/**
 * More would time out in the backlog of a slow backend. Fewer would limit the number of leases on a distant
 * one.
 */
export const MAX_UNANSWERED = 2_000;
/**
 * Renewals are rounded down to buckets of at most this width, so that they can be batched. On etcd and
 * memcached, each batch takes several round trips, however small it is.
 */
const MAX_BUCKET_MS = 256;
/** A bucket is at most 1/8 of the delay before the extension. */
const BUCKETS_PER_DELAY = 8;

/** Jitter gives each lease another delay. With powers of two, their buckets still coincide. */
export function bucketOf(now: Instant, delayMs: number): number {
  const wantedMs = Math.max(1, Math.min(MAX_BUCKET_MS, delayMs / BUCKETS_PER_DELAY));
  const widthMs = 2 ** Math.floor(Math.log2(wantedMs));
  return Math.floor((now + delayMs) / widthMs) * widthMs;
}

export class Renewer<Lease extends Watched> {
  readonly leases: Set<Lease> = new Set();
  /** Runs a renewal, unless too many are in flight. */
  readonly limit: Limiter = createLimiter(MAX_UNANSWERED);
  /**
   * The total time for which the timer was overdue, because the event loop was blocked or the process was
   * suspended. It misses the start of each block, up to when the timer was due.
   */
  blockedMs = 0;
  readonly #system: System;
  readonly #onTick: () => void;
  readonly #soon = new Set<Lease>();
  #timer: Timer | undefined;
  #timerAt = Infinity;
  #tickAt = Infinity;
  #countedUntil = -Infinity;

  /** `onTick` is called four times a second while there are leases. */
  constructor(system: System, onTick: () => void) {
    this.#system = system;
    this.#onTick = onTick;
  }

  /** Call this for a new lease, and whenever its `dueAt` has changed. */
  watch(lease: Lease, now: Instant): void {
    this.leases.add(lease);
    if (this.#tickAt === Infinity) this.#tickAt = now + TICK_MS;
    const { dueAt } = lease.renewal;
    if (dueAt < this.#tickAt) this.#soon.add(lease);
    else this.#soon.delete(lease);
    this.#wakeAt(Math.min(dueAt, this.#tickAt), now);
  }

  remove(lease: Lease): void {
    this.leases.delete(lease);
    this.#soon.delete(lease);
  }

  /** Brings {@link Renewer.blockedMs} up to date during a block, before the overdue timer has run. */
  countBlockedMs(now: Instant = this.#system.nowIncludingSuspend()): number {
    this.blockedMs += Math.max(0, now - Math.max(this.#timerAt, this.#countedUntil));
    this.#countedUntil = now;
    return this.blockedMs;
  }

  stop(): void {
    this.leases.clear();
    if (this.#timer !== undefined) this.#system.cancelTimer(this.#timer);
  }

  #wakeAt(at: number, now: Instant): void {
    if (at >= this.#timerAt) return;
    if (this.#timer !== undefined) this.#system.cancelTimer(this.#timer);
    this.#timerAt = at;
    this.#timer = this.#system.startTimer("watch", Math.max(0, at - now), () => this.#onTimer());
  }

  #onTimer(): void {
    const now = this.#system.nowIncludingSuspend();
    // A timer may fire a fraction of a millisecond early.
    const dueBy = Math.max(now, this.#timerAt);
    const isTick = dueBy >= this.#tickAt;
    this.countBlockedMs(now);
    this.#timerAt = Infinity;
    if (isTick) this.#tickAt = this.leases.size === 0 ? Infinity : now + TICK_MS;

    // A copy, because `watch` adds to both.
    const due = Array.from(isTick ? this.leases : this.#soon);
    for (const lease of due) {
      const { renewal } = lease;
      if (renewal.dueAt <= dueBy) renewal.onDue(dueBy as Instant);
      else if (isTick) renewal.onTick(now);
      if (this.leases.has(lease)) this.watch(lease, now);
    }
    if (this.leases.size === 0) this.#tickAt = Infinity;
    else this.#wakeAt(this.#tickAt, now);
    if (isTick && this.leases.size > 0) this.#onTick();
  }
}
