/**
 * Notices a script that has finished, but can't exit because it still holds a lease. Nothing else would say
 * why it hangs, or why all later runs are skipped.
 */
import type { Refs } from "../../protocol/time.js";
import type { HeldLease } from "./held-lease.js";

/** The renewer ticks four times a second. Listing what keeps a large process alive isn't cheap. */
const TICKS_PER_CHECK = 6;
/** One check could fall between two steps of a script, or into work that Node doesn't report. */
const IDLE_CHECKS = 2;

export class ForgottenLeases {
  readonly #refs: Refs | undefined;
  #isWatching = false;
  #ticks = 0;
  #idleChecks = 0;

  constructor(refs: Refs | undefined) {
    this.#refs = refs;
  }

  /** Call this when the application gets a lease that it must release itself. */
  watch(): void {
    this.#isWatching = true;
  }

  onTick(leases: Iterable<HeldLease>): void {
    if (!this.#isWatching || ++this.#ticks % TICKS_PER_CHECK !== 0) return;
    this.#idleChecks = this.#refs?.areAlone() === true ? this.#idleChecks + 1 : 0;
    if (this.#idleChecks !== IDLE_CHECKS) return;

    for (const { key, reporter } of leases) reporter.warnings?.onKeepingProcessAlive(key);
  }
}
