/**
 * Renews the leases of one locker, and notices when they expire. All leases share one timer.
 *
 * Extensions that are due together are sent in the same tick, so that an adapter can combine them into one request.
 * They go out in bounded batches, so that ten thousand leases overwhelm neither a backend nor the event loop.
 */
import { after, elapsedMs, instant, type Instant, type System, type Timer } from "../../protocol/time.js";
import { renewalDelayMs } from "../../protocol/renewal-delay.js";
import { validityMs, type ClockBounds } from "../../protocol/validity.js";
import type { ExtensionOutcome } from "../vote/extend.js";

export interface Extendable {
  readonly validUntil: Instant;
  /** When the lease counts as lost unless it is extended; see `lossInstant`. */
  readonly lossAt: Instant;
  /** `lateMs` is how long the event loop was blocked. */
  lose(reason: "expired", lateMs: number): void;
  /** Runs after any extension in flight. `now` is a clock reading from before the call. Never rejects. */
  extendOnce(ttlMs: number, now?: Instant): Promise<ExtensionOutcome>;
}

export interface Renewal<Lease extends Extendable = Extendable> {
  readonly lease: Lease;
  readonly ttlMs: number;
  /** Its key in the timetable, in whole milliseconds. */
  dueAt: number;
  /** The number of consecutive failed extensions. */
  failures: number;
  /** An extension is due or in flight. */
  extending: boolean;
  over: boolean;
}

/** The longest sleep. Timers stand still while the host is suspended, so we wake up this often to check the clock. */
const SLICE_MS = 250;
/** The size of a batch, which is a few milliseconds of work for this process. */
export const EXTENSIONS_AT_ONCE = 100;
/** The gap between two batches, which lets the event loop read replies. */
const BATCH_GAP_MS = 1;
/** More would time out in the backlog of a slow backend. Fewer would limit the number of leases on a distant one. */
export const MAX_UNANSWERED = 2_000;
/** Due times are rounded down to buckets of at most this width, so that extensions can be batched. */
const MAX_BUCKET_MS = 32;
/** A bucket is at most 1/64 of the delay before the extension. */
const BUCKETS_PER_DELAY = 64;

export class Renewer<Lease extends Extendable = Extendable> {
  readonly #system: System;
  readonly #clockBounds: ClockBounds;
  readonly #failoverMs: number;
  /** All leases, grouped by the millisecond at which they are due. */
  readonly #timetable = new Map<number, Set<Renewal<Lease>>>();
  /** Nothing in the timetable is earlier than this. */
  #from: number;
  #size = 0;
  #timer: Timer | undefined;
  #firesAt = 0;
  /** The leases whose extensions are waiting to be sent, oldest first. */
  #due: Renewal<Lease>[] = [];
  #unanswered = 0;
  #gapTimer: Timer | undefined;
  #gapStartedAt: Instant | undefined;
  readonly #onRun: (now: Instant, lateMs: number) => void;

  /** While there are leases, `onRun` is called at least every {@link SLICE_MS}, with how late the timer has fired. */
  constructor(
    system: System,
    { clockBounds, failoverMs }: { readonly clockBounds: ClockBounds; readonly failoverMs: number },
    onRun: (now: Instant, lateMs: number) => void = () => undefined,
  ) {
    this.#system = system;
    this.#onRun = onRun;
    this.#clockBounds = clockBounds;
    this.#failoverMs = failoverMs;
    this.#from = Math.floor(system.now());
  }

  /** Watches a lease until it is removed, and keeps extending it to `ttlMs` unless that is 0. */
  add(lease: Lease, ttlMs: number): Renewal<Lease> {
    const renewal: Renewal<Lease> = { lease, ttlMs, dueAt: 0, failures: 0, extending: false, over: false };
    if (ttlMs > 0) this.#scheduleExtension(renewal);
    else this.#schedule(renewal, lease.lossAt);
    return renewal;
  }

  /** Stops watching a lease. An extension in flight is not cancelled. */
  remove(renewal: Renewal<Lease>): void {
    renewal.over = true;
    this.#unschedule(renewal);
  }

  leases(): readonly Lease[] {
    return [...this.each()];
  }

  /** Iterates lazily, for searches that stop at the first match. */
  *each(): Generator<Lease> {
    for (const slot of this.#timetable.values()) for (const { lease } of slot) yield lease;
  }

  get size(): number {
    return this.#size;
  }

  /** How overdue the timer is, which shows how long the event loop has been blocked. */
  lateMs(now: Instant): number {
    return this.#timer === undefined ? 0 : Math.max(0, now - this.#firesAt);
  }

  stop(): void {
    this.#timetable.clear();
    this.#size = 0;
    if (this.#timer !== undefined) this.#system.cancelTimer(this.#timer);
    this.#timer = undefined;
    this.#due = [];
    if (this.#gapTimer !== undefined) this.#system.cancelTimer(this.#gapTimer);
    this.#gapTimer = undefined;
  }

  #scheduleExtension(renewal: Renewal<Lease>): void {
    const { lease, ttlMs, failures } = renewal;
    const now = this.#system.now();
    const remainingMs = elapsedMs(now, lease.validUntil);
    const wholeMs = validityMs(ttlMs, this.#clockBounds);
    const state = { remainingMs, validityMs: wholeMs, failures, failoverMs: this.#failoverMs };
    const delayMs = renewalDelayMs(state, this.#system.random());
    this.#schedule(renewal, bucketOf(after(now, delayMs), delayMs));
  }

  /** Schedules the lease for `wakeAt`, or for the time when it would be lost if that is earlier. */
  #schedule(renewal: Renewal<Lease>, wakeAt: Instant): void {
    const now = this.#system.now();
    this.#unschedule(renewal);
    renewal.dueAt = Math.max(this.#from, Math.ceil(Math.min(wakeAt, renewal.lease.lossAt)));
    const slot = this.#timetable.get(renewal.dueAt);
    if (slot === undefined) this.#timetable.set(renewal.dueAt, new Set([renewal]));
    else slot.add(renewal);
    this.#size++;

    const delayMs = Math.min(SLICE_MS, renewal.dueAt - now);
    // A running timer fires within a slice, which is soon enough for most leases. But after a suspend this clock
    // lags behind, so the timer is restarted for any lease that is due within the slice.
    if (this.#timer === undefined) this.#arm(now, delayMs);
    else if (delayMs < SLICE_MS) this.#arm(now, Math.min(delayMs, this.#firesAt - now));
  }

  #unschedule(renewal: Renewal<Lease>): void {
    const slot = this.#timetable.get(renewal.dueAt);
    if (slot?.delete(renewal) !== true) return;
    this.#size--;
    if (slot.size === 0) this.#timetable.delete(renewal.dueAt);
  }

  #arm(now: Instant, delayMs: number): void {
    if (this.#timer !== undefined) this.#system.cancelTimer(this.#timer);
    this.#firesAt = now + delayMs;
    this.#timer = this.#system.startTimer("watch", Math.max(0, delayMs), () => this.#handleDue());
  }

  /** Ends the leases that have expired, and extends the others that are due. */
  #handleDue(): void {
    const now = this.#system.nowIncludingSuspend();
    const lateMs = this.lateMs(now);
    this.#timer = undefined;
    this.#onRun(now, lateMs);

    const lost: Renewal<Lease>[] = [];
    const waiting = this.#due.length;
    for (const renewal of this.#takeDue(Math.floor(now))) {
      if (now >= renewal.lease.lossAt) lost.push(renewal);
      else {
        this.#schedule(renewal, renewal.lease.lossAt);
        // A lease that is only watched gets here if its holder has extended it manually.
        if (renewal.ttlMs === 0 || renewal.extending) continue;
        renewal.extending = true;
        this.#due.push(renewal);
      }
    }

    if (this.#size > 0) this.#arm(now, Math.min(SLICE_MS, this.#nextDueAt() - now));
    // This comes after the bookkeeping, because a listener may do anything, such as release other leases.
    for (const { lease } of lost) lease.lose("expired", lateMs);
    if (this.#due.length > waiting && this.#gapTimer === undefined) this.#sendDue();
  }

  /** Removes and returns everything that is due by `now`, in order. */
  #takeDue(now: number): readonly Renewal<Lease>[] {
    const taken: Renewal<Lease>[] = [];
    for (const at of this.#timesUntil(now)) {
      const slot = this.#timetable.get(at);
      if (slot === undefined) continue;
      this.#timetable.delete(at);
      this.#size -= slot.size;
      for (const renewal of slot) taken.push(renewal);
    }
    this.#from = Math.max(this.#from, now);
    return taken;
  }

  /** Every millisecond since the last call, or the timetable's due keys if that is the shorter list. */
  #timesUntil(now: number): readonly number[] {
    const passed = now - this.#from + 1;
    if (passed < this.#timetable.size) {
      return Array.from({ length: Math.max(0, passed) }, (_, i) => this.#from + i);
    }
    return [...this.#timetable.keys()].filter((at) => at <= now).sort((a, b) => a - b);
  }

  /** The first millisecond at which something is due, or the end of the slice if that is earlier. */
  #nextDueAt(): number {
    let at = this.#from;
    while (at < this.#from + SLICE_MS && !this.#timetable.has(at)) at++;
    return at;
  }

  #sendDue(): void {
    // One clock reading serves the whole batch. Counting from a little earlier only shortens the validity, which is
    // safe.
    const now = this.#system.nowIncludingSuspend();
    const most = this.#batchSize(now);

    let passed = 0;
    let sent = 0;
    for (const renewal of this.#due) {
      if (sent === most || this.#unanswered >= MAX_UNANSWERED) break;
      passed++;
      if (renewal.over) continue;
      sent++;
      this.#extend(renewal, now);
    }
    this.#due = this.#due.slice(passed);
    this.#sendMoreSoon();
  }

  /** If the last gap was longer than intended, sends several batches, so that a busy process doesn't fall behind. */
  #batchSize(now: Instant): number {
    const gaps =
      this.#gapStartedAt === undefined ? 1 : Math.floor(elapsedMs(this.#gapStartedAt, now) / BATCH_GAP_MS);
    this.#gapStartedAt = undefined;
    return EXTENSIONS_AT_ONCE * Math.max(1, gaps);
  }

  #sendMoreSoon(): void {
    if (this.#due.length === 0 || this.#gapTimer !== undefined) return;
    // Wait until a whole batch fits into the window, since larger requests are more efficient.
    if (this.#unanswered + EXTENSIONS_AT_ONCE > MAX_UNANSWERED) return;
    this.#gapStartedAt = this.#system.now();
    this.#gapTimer = this.#system.startTimer("watch", BATCH_GAP_MS, () => {
      this.#gapTimer = undefined;
      this.#sendDue();
    });
  }

  #extend(renewal: Renewal<Lease>, now: Instant): void {
    this.#unanswered++;
    void renewal.lease.extendOnce(renewal.ttlMs, now).then((outcome) => {
      this.#unanswered--;
      this.#sendMoreSoon();

      renewal.extending = false;
      if (renewal.over) return;
      renewal.failures = outcome.kind === "extended" ? 0 : renewal.failures + 1;
      this.#scheduleExtension(renewal);
    });
  }
}

function bucketOf(at: Instant, delayMs: number): Instant {
  const widthMs = Math.max(1, Math.min(MAX_BUCKET_MS, Math.floor(delayMs / BUCKETS_PER_DELAY)));
  return instant(Math.floor(at / widthMs) * widthMs);
}
