/**
 * What the renewer does for one lease. It either keeps the lease alive, confirms a long lock, or only watches
 * for the expiry.
 *
 * The lease on a long lock, whose TTL exceeds `maxValidityMs`, would expire before the lock does. So even
 * without `keepAlive` it is confirmed in the background, by extensions to what is left of the TTL.
 */
import { after, elapsedMs, latest, type Instant } from "../../protocol/time.js";
import { trustedTtlMs, validityMs, type ClockBounds } from "../../protocol/validity.js";
import type { LeaseExpiry } from "./lease-expiry.js";
import type { Extendable, Renewal, Renewer } from "./renewer.js";

/**
 * In place of a TTL: confirms a lock without prolonging it. The number is computed when the request is sent.
 */
export const REST_OF_TTL: number = Infinity;

export class LeaseRenewal<Lease extends Extendable> {
  readonly #lease: Lease;
  readonly #renewer: Renewer<Lease>;
  readonly #clockBounds: ClockBounds;
  #scheduled: Renewal<Lease> | undefined;
  /** The TTL to which `keepAlive` extends the lease, or 0 without it. */
  #keepAliveTtlMs = 0;
  /** When the TTL of a long lock ends. Undefined if the validity already reaches that far. */
  #ttlEndsAt: Instant | undefined;

  constructor(lease: Lease, renewer: Renewer<Lease>, clockBounds: ClockBounds) {
    this.#lease = lease;
    this.#renewer = renewer;
    this.#clockBounds = clockBounds;
  }

  get keepsAlive(): boolean {
    return this.#keepAliveTtlMs > 0;
  }

  /** Keeps extending the lease to `ttlMs`. With 0, the lease only lasts until the lock's TTL has passed. */
  start(ttlMs: number): void {
    this.#keepAliveTtlMs = ttlMs;
    this.#reschedule();
  }

  stop(): void {
    if (this.#scheduled !== undefined) this.#renewer.remove(this.#scheduled);
  }

  #reschedule(): void {
    const mustConfirm = !this.keepsAlive && this.#ttlEndsAt !== undefined;
    const ttlMs = mustConfirm ? REST_OF_TTL : this.#keepAliveTtlMs;
    if (this.#scheduled?.ttlMs === ttlMs) return;

    this.stop();
    this.#scheduled = this.#renewer.add(this.#lease, ttlMs);
  }

  // Long locks

  /**
   * Starts the confirmations after an extension to a long TTL, and stops them once the validity covers the
   * rest.
   */
  onExtended(sentAt: Instant, ttlMs: number): void {
    const trustedMs = trustedTtlMs(ttlMs, this.#clockBounds);
    if (this.#ttlEndsAt === undefined && trustedMs === ttlMs) return;

    const endsAt = latest(this.#ttlEndsAt ?? sentAt, after(sentAt, ttlMs));
    // A confirmation rounds its TTL down to whole milliseconds.
    const isCovered = elapsedMs(sentAt, endsAt) < trustedMs + 1;
    this.#ttlEndsAt = isCovered ? undefined : endsAt;
    this.#reschedule();
  }

  /** See {@link REST_OF_TTL}. At least 1, because a TTL of 0 would only raise the counter. */
  restOfTtlMs({ validUntil, ttlMs }: LeaseExpiry, now: Instant): number {
    const marginMs = ttlMs - validityMs(ttlMs, this.#clockBounds);
    const endsAt = this.#ttlEndsAt ?? after(validUntil, marginMs);
    return Math.max(1, Math.floor(elapsedMs(now, endsAt)));
  }

  /** When the TTL of a long lock ends, while it still needs confirmations. */
  get ttlEndsAt(): Instant | undefined {
    return this.#ttlEndsAt;
  }
}
