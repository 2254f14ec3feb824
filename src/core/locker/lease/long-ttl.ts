/**
 * A long lock has a TTL beyond `maxValidityMs`, so its lease would expire before it does. Even without
 * `keepAlive`, it is therefore confirmed in the background, by extensions to what is left of that TTL. If
 * they asked for the whole TTL, a lock that nobody releases would never end.
 */
import { after, elapsedMs, latest, type Instant } from "../../protocol/time.js";
import { trustedTtlMs, type ClockBounds } from "../../protocol/validity.js";
import type { LeaseLife } from "./lease-life.js";

export class LongTtl {
  readonly #life: LeaseLife;
  readonly #bounds: ClockBounds;
  /** Undefined while the validity reaches that far. */
  #endsAt: Instant | undefined;

  constructor(life: LeaseLife, bounds: ClockBounds) {
    this.#life = life;
    this.#bounds = bounds;
  }

  /** Returns the TTL that confirmations ask for from now on, or undefined if none is needed. */
  onExtended(sentAt: Instant, ttlMs: number): ((now: Instant) => number) | undefined {
    const end = latest(this.#endsAt ?? sentAt, after(sentAt, ttlMs));
    // The confirmations end once the validity covers the rest. They round down.
    const isCovered = elapsedMs(sentAt, end) < trustedTtlMs(ttlMs, this.#bounds) + 1;
    this.#endsAt = isCovered ? undefined : end;
    return isCovered ? undefined : (now) => this.#leftMs(now);
  }

  #leftMs(now: Instant): number {
    return this.#endsAt === undefined ? this.#life.ttlLeftMs(now) : elapsedMs(now, this.#endsAt);
  }
}
