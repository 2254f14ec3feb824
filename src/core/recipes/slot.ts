import type { HeldLease } from "../locker/hold/held-lease.js";
import type { Instant } from "../protocol/time.js";

/** A lease and its number of readers. The last reader releases it. */
export class Slot {
  readonly lease: HeldLease;
  /** New readers may join until then. */
  admitsUntil: Instant;
  #readers = 0;

  constructor(lease: HeldLease, admitsUntil: Instant) {
    this.lease = lease;
    this.admitsUntil = admitsUntil;
  }

  get isInUse(): boolean {
    return this.#readers > 0 && this.lease.remainingMs > 0;
  }

  join(): this {
    this.#readers++;
    return this;
  }

  async leave(): Promise<void> {
    if (--this.#readers === 0) await this.lease.releaseInBatch();
  }
}
