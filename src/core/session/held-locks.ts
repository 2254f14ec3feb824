/**
 * Remembers the records that this session wrote for its own locks, so that a release can write without
 * reading first. That saves a round trip.
 *
 * An entry is only a guess at what the store has. If the record has changed, the write conflicts, and the
 * release falls back to reading it. `docs/internals/decisions.md` has the whole argument.
 */
import type { LockRecord } from "../protocol/lock-record.js";
import type { ClockReading } from "../protocol/time.js";
import type { Read, Stored } from "../store/store.js";

export interface HeldLock<Version> {
  readonly owner: string;
  /** The read before the write, with the record that was written in place of the one that was read. */
  readonly seen: Read<Version>;
  /** The store's clock while the lock lasts: anywhere between that read and the lock's expiry. */
  readonly now: ClockReading;
  /** On this process's clock. After this time, the lock may have expired. */
  readonly liveUntilMs: number;
}

/** A successful write by an acquire or an extension. */
export interface WrittenLock<Version> {
  readonly owner: string;
  readonly seen: Read<Version>;
  /** This process's clock before `seen` was requested. */
  readonly askedAtMs: number;
  readonly written: Stored<LockRecord, Version>;
}

/** Fewer entries than this aren't worth a sweep. */
const MIN_SWEEP_SIZE = 64;

export class HeldLocks<Version> {
  readonly #byKey = new Map<string, HeldLock<Version>>();
  readonly #monotonicMs: () => number;
  #sweepAtSize = MIN_SWEEP_SIZE;

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs;
  }

  get size(): number {
    return this.#byKey.size;
  }

  remember(key: string, { owner, seen, askedAtMs, written }: WrittenLock<Version>): void {
    const { lock, queue } = written.value;
    // A refused acquire may write another owner's record. And reserving the key for a waiter needs the
    // store's clock.
    if (lock?.owner !== owner || queue !== undefined) return;

    this.#byKey.set(key, {
      owner,
      seen: { ...seen, key: written },
      // The counter's retention starts at `atMostMs`. If that were the time of the read, the counter of a
      // lock that was held for a minute would expire a minute too early.
      now: { atLeastMs: seen.now.atLeastMs, atMostMs: lock.expiresAt },
      liveUntilMs: askedAtMs + (lock.expiresAt - seen.now.atMostMs),
    });
    if (this.#byKey.size >= this.#sweepAtSize) this.#sweep();
  }

  /**
   * Removes the owner's entry, and returns it unless the lock may have expired. Most stores leave the record
   * of an expired lock unchanged, so the write would succeed, and the release would wrongly report that the
   * lock was held to the end.
   */
  take(key: string, owner: string): HeldLock<Version> | undefined {
    const held = this.#byKey.get(key);
    if (held?.owner !== owner) return undefined;

    this.#byKey.delete(key);
    return this.#monotonicMs() < held.liveUntilMs ? held : undefined;
  }

  /**
   * Drops the expired locks, which nobody may ever release. Sweeping whenever the map has doubled takes
   * constant time per lock and no timer, and keeps at most twice as many entries as were live at the last
   * sweep.
   */
  #sweep(): void {
    const nowMs = this.#monotonicMs();
    for (const [key, { liveUntilMs }] of this.#byKey) if (liveUntilMs <= nowMs) this.#byKey.delete(key);
    this.#sweepAtSize = Math.max(MIN_SWEEP_SIZE, 2 * this.#byKey.size);
  }
}
