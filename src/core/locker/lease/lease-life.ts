/**
 * The life of a lease, as a state machine. It reads no clock and sends nothing; `held-lease.ts` does that.
 *
 *     won ──► held ──┬──► released   Its holder has given it up.
 *             │  ▲   ├──► expired    Its validity has run out.
 *             └──┘   ├──► revoked    The backends no longer have its lock.
 *           extended └──► closed     Its locker has closed.
 *
 * No arrow leads back to "held". The last three ends are losses, since the holder didn't ask for them.
 */
import type { LossReason } from "../../errors/errors.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import { lossInstant, validityMs, type ClockBounds } from "../../protocol/validity.js";
import type { LeaseJson } from "../lease.js";

type State = LeaseJson["state"];

/** What a quorum has granted or confirmed: until when the lease is valid, and the TTL behind that. */
export interface Validity {
  readonly validUntil: Instant;
  readonly ttlMs: number;
}

export class LeaseLife {
  #state: State = "held";
  #validUntil: Instant;
  #ttlMs: number;
  readonly #bounds: ClockBounds;

  constructor({ validUntil, ttlMs }: Validity, bounds: ClockBounds) {
    this.#validUntil = validUntil;
    this.#ttlMs = ttlMs;
    this.#bounds = bounds;
  }

  // The arrows

  extend({ validUntil, ttlMs }: Validity): void {
    if (this.#state !== "held") return;
    this.#validUntil = validUntil;
    this.#ttlMs = ttlMs;
  }

  /** Only the first end counts. */
  end(end: Exclude<State, "held">): void {
    if (this.#state === "held") this.#state = end;
  }

  // The state

  get state(): State {
    return this.#state;
  }

  /** Undefined while the lease is held, and after a release. */
  get loss(): LossReason | undefined {
    return this.#state === "held" || this.#state === "released" ? undefined : this.#state;
  }

  get validUntil(): Instant {
    return this.#validUntil;
  }

  get ttlMs(): number {
    return this.#ttlMs;
  }

  /** When a timer reports the lease as expired, unless it is extended. */
  get lossAt(): Instant {
    return lossInstant(this.#validUntil, validityMs(this.#ttlMs, this.#bounds));
  }

  /** In whole milliseconds. A lease that is held, but has none left, must be ended as expired. */
  remainingMs(now: Instant): number {
    return this.#state === "held" ? Math.max(0, Math.floor(elapsedMs(now, this.#validUntil))) : 0;
  }

  /** What is left of the TTL behind the validity, which is longer by the margin for clock drift. */
  ttlLeftMs(now: Instant): number {
    return elapsedMs(now, after(this.#validUntil, this.#ttlMs - validityMs(this.#ttlMs, this.#bounds)));
  }
}
