/**
 * Lets other hosts have a turn on backends without a wait queue. Their waiters only poll, so a host that
 * locks a key again right after releasing it would keep it until they time out.
 *
 * After a slice of holding time, this locker's waiting calls leave the key alone for a moment. A call that
 * comes later anyway loses nothing. Mutual exclusion doesn't depend on any of this.
 */
import { after, elapsedMs, type Instant, type System } from "../../protocol/time.js";
import { fairnessPauseMs, SLOWEST_POLL_MS } from "../../tuning/backoff.js";
import { MAX_SLICE_MS, MIN_SLICE_MS, POLL_MARGIN } from "../../tuning/constants.js";

const KEYS_PER_GENERATION = 4_096;

interface Use {
  /** Since the last pause. */
  heldMs: number;
  sliceMs: number;
  /** The pause that follows the latest release, or 0. */
  pauseMs: number;
  pausedUntil: Instant | undefined;
}

export class FairnessPause {
  readonly #system: System;
  readonly #isNeeded: () => boolean;
  /** Two generations bound the memory, and yet a stream of new keys doesn't displace a busy one. */
  #recent = new Map<string, Use>();
  #older = new Map<string, Use>();
  /** By key: the end of the pause that follows a resignation. */
  readonly #resigned = new Map<string, Instant>();

  constructor(system: System, isNeeded: () => boolean) {
    this.#system = system;
    this.#isNeeded = isNeeded;
  }

  onHeldElsewhere(key: string): void {
    if (this.#isNeeded()) this.#touch(key).sliceMs = MIN_SLICE_MS;
  }

  /** The pause starts here, because the next call may not wait for the release. */
  onReleasing(key: string, heldMs: number): void {
    this.#resigned.delete(key);
    if (!this.#isNeeded()) return;
    const use = this.#touch(key);
    use.heldMs += heldMs;
    use.pauseMs = 0;
    if (use.heldMs < use.sliceMs) return;

    use.pauseMs = fairnessPauseMs(use.heldMs);
    use.pausedUntil = after(this.#system.now(), use.pauseMs);
    use.heldMs = 0;
    use.sliceMs = Math.min(2 * use.sliceMs, MAX_SLICE_MS);
  }

  /** The pause starts over, because a slow release would use it up before the key is free. */
  onReleased(key: string): void {
    const use = this.#find(key);
    if (use !== undefined && use.pauseMs > 0) use.pausedUntil = after(this.#system.now(), use.pauseMs);
  }

  /**
   * Leader candidates have no tickets on any backend. A leader that resigns and campaigns again must let one
   * of them poll.
   */
  onResigned(key: string): void {
    const now = this.#system.now();
    for (const [each, until] of this.#resigned) if (until <= now) this.#resigned.delete(each);
    this.#resigned.set(key, after(now, POLL_MARGIN * SLOWEST_POLL_MS));
  }

  /** How long a call should leave the key alone. It is 0 if that would take half of `waitLeftMs` or more. */
  pauseLeftMs(key: string, waitLeftMs: number): number {
    const until = this.#resigned.get(key) ?? this.#find(key)?.pausedUntil;
    const leftMs = until === undefined ? 0 : elapsedMs(this.#system.now(), until);
    return leftMs >= 1 && 2 * leftMs < waitLeftMs ? leftMs : 0;
  }

  #find(key: string): Use | undefined {
    return this.#recent.get(key) ?? this.#older.get(key);
  }

  #touch(key: string): Use {
    const use = this.#find(key) ?? { heldMs: 0, sliceMs: MAX_SLICE_MS, pauseMs: 0, pausedUntil: undefined };
    if (this.#recent.size >= KEYS_PER_GENERATION) [this.#older, this.#recent] = [this.#recent, new Map()];
    this.#recent.set(key, use);
    return use;
  }
}
