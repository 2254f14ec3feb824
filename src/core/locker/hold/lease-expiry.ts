/**
 * When a lease expires. The main thread moves the expiry after each of its extensions. So does the renewal
 * worker while that thread is blocked, if the lease is shared with it (`lease-table.ts`).
 */
import { after, elapsedMs, latest, type Instant } from "../../protocol/time.js";
import { lossInstant, validityMs } from "../../protocol/validity.js";
import type { LockerCore } from "../core.js";
import { NO_ENDPOINTS } from "../endpoint/endpoint-set.js";
import { recordWorkerConfirmation, type AttemptLocks } from "../vote/attempt-locks.js";
import type { WonAttempt } from "../vote/outcome.js";
import { BLOCKED_MS, type SharedExpiry } from "../renewal-worker/lease-table.js";
import type { RenewalWorker } from "../renewal-worker/renewal-worker.js";

export class LeaseExpiry {
  readonly #core: LockerCore;
  readonly #locks: AttemptLocks;
  readonly #wonAt: Instant;
  /** The expiry according to this thread's own extensions. */
  #validUntil: Instant;
  #ttlMs: number;
  /** The expiry in shared memory, which the renewal worker can also extend. */
  #shared: SharedExpiry | undefined;
  /** Set if the renewal worker may still have an extension in flight, and so must learn of the release. */
  #formerShare: SharedExpiry | undefined;

  constructor(core: LockerCore, { locks, wonAt, validUntil, ttlMs }: WonAttempt) {
    this.#core = core;
    this.#locks = locks;
    this.#wonAt = wonAt;
    this.#validUntil = validUntil;
    this.#ttlMs = ttlMs;
  }

  get validUntil(): Instant {
    return this.#shared === undefined ? this.#validUntil : latest(this.#validUntil, this.#shared.validUntil);
  }

  /** The TTL from which the current expiry was computed. */
  get ttlMs(): number {
    return this.#ttlMs;
  }

  /** When the lease counts as lost unless it is extended. */
  get lossAt(): Instant {
    return lossInstant(this.validUntil, validityMs(this.#ttlMs, this.#core.clockBounds));
  }

  /** How long ago the lock was won. */
  heldMs(): number {
    return elapsedMs(this.#wonAt, this.#core.system.now());
  }

  moveTo(validUntil: Instant, ttlMs: number): void {
    this.#validUntil = validUntil;
    if (this.#shared !== undefined) this.#shared.validUntil = validUntil;
    this.#ttlMs = ttlMs;
  }

  // The renewal worker

  get isShared(): boolean {
    return this.#shared !== undefined;
  }

  /** True if the renewal worker has extended the lease since this thread last did. */
  get isRenewedByWorker(): boolean {
    return this.#shared !== undefined && this.#shared.validUntil > this.#validUntil;
  }

  /** Lets the worker extend the lease to `ttlMs` while this thread is blocked. */
  share(worker: RenewalWorker | undefined, token: bigint, ttlMs: number): void {
    const { key, owner } = this.#locks;
    const { maxBlockMs } = this.#core.resolved;
    this.#shared = worker?.keep(this.#core, { key, owner, token, ttlMs, maxBlockMs }, this.#validUntil);
  }

  unshare(): void {
    if (this.#shared === undefined) return;
    this.#validUntil = this.validUntil;
    this.#shared.leave();

    if (this.heldMs() >= BLOCKED_MS) {
      // The lease is old enough for the worker to have seen this thread blocked. It may then have created the
      // lock on any backend, so the release must go to all of them.
      this.#locks.untouched = NO_ENDPOINTS;
      this.#formerShare = this.#shared;
    }
    this.#shared = undefined;
  }

  /**
   * Call this before an extension, with the TTL that was shared. Locks that only the worker has extended
   * would otherwise seem to have expired on the backends, and the extension would recreate them even if an
   * operator had force-released them.
   */
  recordWorkerExtensions(ttlMs: number): void {
    if (!this.isRenewedByWorker) return;
    const marginMs = ttlMs - validityMs(ttlMs, this.#core.clockBounds);
    recordWorkerConfirmation(this.#locks, after(this.validUntil, marginMs));
  }

  /** Tells the worker that the release is being sent. */
  markReleased(): void {
    this.#formerShare?.markReleased();
  }
}
