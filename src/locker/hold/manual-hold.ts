/**
 * Warns about the leases of one `acquire` or `tryAcquire`. That call has long resolved, so it can't report a problem
 * by rejecting, as `withLock` does. Each warning is given once, however many keys the call has locked.
 */
import { formatValue } from "../../errors/errors.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import type { Reporter } from "../report/reporter.js";

/** A lease that is only renewed by default has probably been forgotten after this time. */
const LONG_HOLD_MINUTES = 10;

export class ManualHold {
  readonly #reporter: Reporter;
  readonly #keepAlive: boolean;
  #mayBeForgotten: boolean;
  #hasWarnedOfLoss = false;

  constructor(reporter: Reporter, { keepAlive, mayBeForgotten }: ResolvedAcquire) {
    this.#reporter = reporter;
    this.#keepAlive = keepAlive;
    this.#mayBeForgotten = mayBeForgotten;
  }

  onExtended(key: string, heldMs: number): void {
    if (!this.#mayBeForgotten || heldMs < LONG_HOLD_MINUTES * 60_000) return;
    this.#mayBeForgotten = false;
    const message =
      `lock ${formatValue(key)} has been held for ${LONG_HOLD_MINUTES} minutes, and is renewed until you release it. ` +
      "Pass keepAlive: true if that is intended, or ttlMs to let it expire";
    this.#reporter.warnOnce({ code: "LONG_HOLD", message, key });
  }

  /** An expiry alone may be intended. A release after it shows that the work took longer than the lock lasted. */
  onReleasedAfterLoss(key: string, reason: "expired" | "revoked"): void {
    if (this.#hasWarnedOfLoss) return;
    this.#hasWarnedOfLoss = true;
    const remedy =
      reason === "expired" && !this.#keepAlive
        ? "Pass keepAlive: true to renew it"
        : "Check for duplicate work, and stop working when lease.signal aborts";
    const message = `lock ${formatValue(key)} was lost (${reason}) before you released it, so some work may have run without it. ${remedy}`;
    this.#reporter.warn({ code: "LOST_BEFORE_RELEASE", message, key });
  }
}
