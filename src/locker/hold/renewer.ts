/**
 * Watches the leases of one locker to their end, and extends those that are to be kept. All leases share one
 * timer. Extensions that are due together are sent in one turn of the event loop, so that an adapter can put
 * them into one request, and in bounded portions, so that neither a server nor the event loop gets all of
 * them at once.
 */
import { after, elapsedMs, instant, type Instant, type System, type Timer } from "../../protocol/time.js";
import { renewalDelayMs, requestDeadlineMs } from "../../protocol/timing.js";
import { validityMs, type ClockBounds } from "../../protocol/validity.js";
import type { ExtensionOutcome } from "../vote/extend.js";

export interface Extendable {
  readonly validUntil: Instant;
  /** The time at which it counts as lost unless it is extended; see {@link lossInstant}. */
  readonly lossAt: Instant;
  /** `lateMs`: for how long nothing ran in this process. */
  lose(reason: "expired", lateMs: number): void;
  /** Comes after an extension in flight. `now`: a reading before the call. Never rejects. */
  extendOnce(ttlMs: number, now?: Instant): Promise<ExtensionOutcome>;
}

export interface Renewal<Lease extends Extendable = Extendable> {
  readonly lease: Lease;
  readonly ttlMs: number;
  /** The whole millisecond at which it is due. */
  dueAt: number;
  /** Extensions that failed since the last one that succeeded. */
  failures: number;
  /** An extension is due or in flight. */
  extending: boolean;
  over: boolean;
}

/** The longest sleep in milliseconds. A timer does not notice that the machine was suspended. */
const SLICE_MS = 250;
/** A lease counts as lost this long before its validity ends, in milliseconds, since timers may be late. */
const LOSS_MARGIN_MS = 25;
/** The extensions of one portion: a few milliseconds of work for this process. */
export const EXTENSIONS_AT_ONCE = 100;
/** The pause between two portions in milliseconds, in which the answers that have arrived are read. */
const PAUSE_MS = 1;
/**
 * The bounds of the window of unanswered extensions. It grows by one for every extension that succeeds within
 * a quarter of its deadline, and shrinks by one for every slower one. So slow servers get no queue in which
 * every extension is too late, and servers that are far away but keep up are not held back.
 */
export const UNANSWERED: { readonly min: number; readonly max: number } = { min: 1_000, max: 8_000 };
const QUICK = 1 / 4;
/** Extensions within this many milliseconds are sent together, at the beginning of that time. */
const MAX_BUCKET_MS = 32;
/** A bucket is at most this part of the pause before it. */
const BUCKETS_IN_PAUSE = 64;

export class Renewer<Lease extends Extendable = Extendable> {
  readonly #system: System;
  readonly #clockBounds: ClockBounds;
  readonly #failoverMs: number;
  /** All leases, by the millisecond at which each is due. */
  readonly #timetable = new Map<number, Set<Renewal<Lease>>>();
  /** Nothing in the timetable is earlier than this. */
  #from: number;
  #size = 0;
  #timer: Timer | undefined;
  #firesAt = 0;
  /** Leases whose extension waits to be sent, the first one first. */
  #due: Renewal<Lease>[] = [];
  #unanswered = 0;
  #maxUnanswered = UNANSWERED.min;
  #pause: Timer | undefined;
  #pausedAt: Instant | undefined;
  readonly #onRun: (now: Instant, lateMs: number) => void;

  /** `onRun`: called at least every {@link SLICE_MS} while there are leases, and told by how much it is late. */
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

  /** Watches a lease until it is removed, and extends it to `ttlMs` again and again unless that is 0. */
  add(lease: Lease, ttlMs: number): Renewal<Lease> {
    const renewal: Renewal<Lease> = { lease, ttlMs, dueAt: 0, failures: 0, extending: false, over: false };
    if (ttlMs > 0) this.#scheduleExtension(renewal);
    else this.#schedule(renewal, lease.lossAt);
    return renewal;
  }

  /** The lease is over. An extension in flight goes on. */
  remove(renewal: Renewal<Lease>): void {
    renewal.over = true;
    this.#unschedule(renewal);
  }

  /** Extends the leases that are kept, so that a backend that forgot them has them again. Not if they are many. */
  async extendNow(): Promise<void> {
    if (this.#size > EXTENSIONS_AT_ONCE) return;
    const kept = [...this.#timetable.values()].flatMap((slot) => [...slot]).filter(({ ttlMs }) => ttlMs > 0);
    await Promise.all(kept.map(({ lease, ttlMs }) => lease.extendOnce(ttlMs)));
  }

  leases(): readonly Lease[] {
    return [...this.each()];
  }

  /** The leases one by one, for a search that ends with the first match. */
  *each(): Generator<Lease> {
    for (const slot of this.#timetable.values()) for (const { lease } of slot) yield lease;
  }

  get size(): number {
    return this.#size;
  }

  /** For how long nothing ran in this process, in milliseconds; 0 while it keeps up. */
  lateMs(now: Instant): number {
    return this.#timer === undefined ? 0 : Math.max(0, now - this.#firesAt);
  }

  stop(): void {
    this.#timetable.clear();
    this.#size = 0;
    if (this.#timer !== undefined) this.#system.cancelTimer(this.#timer);
    this.#timer = undefined;
    this.#due = [];
    if (this.#pause !== undefined) this.#system.cancelTimer(this.#pause);
    this.#pause = undefined;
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

  /** A lease is due at `wakeAt`, or earlier when it would be lost before. */
  #schedule(renewal: Renewal<Lease>, wakeAt: Instant): void {
    const now = this.#system.now();
    this.#unschedule(renewal);
    renewal.dueAt = Math.max(this.#from, Math.ceil(Math.min(wakeAt, renewal.lease.lossAt)));
    const slot = this.#timetable.get(renewal.dueAt);
    if (slot === undefined) this.#timetable.set(renewal.dueAt, new Set([renewal]));
    else slot.add(renewal);
    this.#size++;
    const delayMs = Math.min(SLICE_MS, renewal.dueAt - now);
    // A running timer fires within a slice, which is soon enough for most leases. After a suspend this clock
    // is behind, so a lease that ends within the slice gets a timer of its own.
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

  /** Ends the leases that are lost, and extends the others that are due. */
  #handleDue(): void {
    const now = this.#system.preciseNow();
    const lateMs = this.lateMs(now);
    this.#timer = undefined;
    this.#onRun(now, lateMs);
    const lost: Renewal<Lease>[] = [];
    const waiting = this.#due.length;
    for (const renewal of this.#takeDue(Math.floor(now))) {
      if (now >= renewal.lease.lossAt) lost.push(renewal);
      else {
        this.#schedule(renewal, renewal.lease.lossAt);
        // A lease that is only watched is due when its end has moved.
        if (renewal.ttlMs === 0 || renewal.extending) continue;
        renewal.extending = true;
        this.#due.push(renewal);
      }
    }
    if (this.#size > 0) this.#arm(now, Math.min(SLICE_MS, this.#nextDueAt() - now));
    // Last, since a listener of a loss may do anything, such as release other leases.
    for (const { lease } of lost) lease.lose("expired", lateMs);
    if (this.#due.length > waiting && this.#pause === undefined) this.#sendDue();
  }

  /** Takes out all that is due until `now`, in the order of time. */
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

  /** All milliseconds since the last call, or those in the timetable if they are fewer. */
  #timesUntil(now: number): readonly number[] {
    const passed = now - this.#from + 1;
    if (passed < this.#timetable.size) {
      return Array.from({ length: Math.max(0, passed) }, (_, i) => this.#from + i);
    }
    return [...this.#timetable.keys()].filter((at) => at <= now).sort((a, b) => a - b);
  }

  /** The first millisecond within a slice at which something is due, or the end of the slice. */
  #nextDueAt(): number {
    let at = this.#from;
    while (at < this.#from + SLICE_MS && !this.#timetable.has(at)) at++;
    return at;
  }

  #sendDue(): void {
    if (this.#due.length === 0) return;
    // One reading for all. A validity that counts from a little earlier is only shorter.
    const now = this.#system.preciseNow();
    const most = this.#portion(now);
    let passed = 0;
    let sent = 0;
    for (const renewal of this.#due) {
      if (sent === most || this.#unanswered >= this.#maxUnanswered) break;
      passed++;
      if (renewal.over) continue;
      sent++;
      this.#extend(renewal, now);
    }
    this.#due = this.#due.slice(passed);
    this.#sendMoreSoon();
  }

  /** More than one portion after a pause that was too long, so that a busy process does not fall behind. */
  #portion(now: Instant): number {
    const pauses = this.#pausedAt === undefined ? 1 : Math.floor(elapsedMs(this.#pausedAt, now) / PAUSE_MS);
    this.#pausedAt = undefined;
    return EXTENSIONS_AT_ONCE * Math.max(1, pauses);
  }

  #sendMoreSoon(): void {
    if (this.#due.length === 0 || this.#pause !== undefined) return;
    // Waits until a whole portion fits, since one request is worth while for many extensions.
    if (this.#unanswered + EXTENSIONS_AT_ONCE > this.#maxUnanswered) return;
    this.#pausedAt = this.#system.now();
    this.#pause = this.#system.startTimer("watch", PAUSE_MS, () => {
      this.#pause = undefined;
      this.#sendDue();
    });
  }

  #extend(renewal: Renewal<Lease>, now: Instant): void {
    this.#unanswered++;
    void renewal.lease.extendOnce(renewal.ttlMs, now).then((outcome) => {
      this.#unanswered--;
      const isQuick = elapsedMs(now, this.#system.now()) <= QUICK * requestDeadlineMs(renewal.ttlMs);
      // A quick failure (nobody can be reached) does not show that the servers are quick.
      if (!isQuick || outcome.kind === "extended") this.#adaptWindow(isQuick);
      this.#sendMoreSoon();
      renewal.extending = false;
      if (renewal.over) return;
      renewal.failures = outcome.kind === "extended" ? 0 : renewal.failures + 1;
      this.#scheduleExtension(renewal);
    });
  }

  #adaptWindow(isQuick: boolean): void {
    const wanted = this.#maxUnanswered + (isQuick ? 1 : -1);
    this.#maxUnanswered = Math.min(Math.max(wanted, UNANSWERED.min), UNANSWERED.max);
  }
}

/** The instant at which a lease that is valid until `validUntil` counts as lost. */
export function lossInstant(validUntil: Instant, wholeMs: number): Instant {
  return after(validUntil, -Math.min(LOSS_MARGIN_MS, wholeMs / 10));
}

function bucketOf(at: Instant, delayMs: number): Instant {
  const widthMs = Math.max(1, Math.min(MAX_BUCKET_MS, Math.floor(delayMs / BUCKETS_IN_PAUSE)));
  return instant(Math.floor(at / widthMs) * widthMs);
}
