/** Remembers how long the most patient of the calls that have recently given up had waited. */
import { after, elapsedMs, type Instant } from "../../protocol/time.js";

/** A call has outlasted one that gave up once it has waited this many times as long. */
const OUTLAST_FACTOR = 1.5;

export class Patience {
  #waitedMs = 0;
  /** The sooner a call has left, the sooner it is forgotten. */
  #forgottenAt: Instant | undefined;

  onGivingUp(since: Instant, now: Instant): void {
    const waitedMs = elapsedMs(since, now);
    const forMs = OUTLAST_FACTOR * waitedMs;
    if (forMs <= this.#leftMs(now)) return;
    this.#waitedMs = waitedMs;
    this.#forgottenAt = after(now, forMs);
  }

  /** Undefined unless calls are giving up. */
  ms(now: Instant): number | undefined {
    return this.#leftMs(now) > 0 ? this.#waitedMs : undefined;
  }

  /**
   * Whether a call that has waited since then has outlasted those that gave up. That gets easier as they are
   * forgotten.
   */
  isOutlasted(since: Instant, now: Instant): boolean {
    return elapsedMs(since, now) >= this.#leftMs(now);
  }

  #leftMs(now: Instant): number {
    return elapsedMs(now, this.#forgottenAt ?? now);
  }
}
