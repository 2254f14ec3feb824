/** Remembers how long the most patient of the calls that have recently given up had waited. */
import { after, elapsedMs, type Instant } from "../../protocol/time.js";

/** A call that has given up is remembered for this multiple of its wait. */
const MEMORY_FACTOR = 1.5;

export class Patience {
  #waitedMs = 0;
  /** The sooner a call has left, the sooner it is forgotten. */
  #forgottenAt: Instant | undefined;

  onGivingUp(since: Instant, now: Instant): void {
    const waitedMs = elapsedMs(since, now);
    const forMs = MEMORY_FACTOR * waitedMs;
    if (forMs <= this.#leftMs(now)) return;
    this.#waitedMs = waitedMs;
    this.#forgottenAt = after(now, forMs);
  }

  /** Undefined unless calls are giving up. */
  ms(now: Instant): number | undefined {
    return this.#leftMs(now) > 0 ? this.#waitedMs : undefined;
  }

  #leftMs(now: Instant): number {
    return elapsedMs(now, this.#forgottenAt ?? now);
  }
}
