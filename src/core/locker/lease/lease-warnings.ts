/**
 * The problems with the leases of one call that the call can't report by rejecting, mostly because `acquire`
 * has long resolved. Each warning is given once, however many keys the call has locked.
 */
import { type LossReason } from "../../errors/errors.js";
import { formatKey } from "../../errors/format.js";
import { CALL_KINDS } from "../../options/call-kinds.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import type { Reporter } from "../report/reporter.js";

/** A lease that is only renewed by default has probably been forgotten after this time. */
const LONG_HOLD_MINUTES = 10;

export class LeaseWarnings {
  readonly #reporter: Reporter;
  readonly #isManual: boolean;
  readonly #keepAlive: boolean;
  readonly #mayBeForgotten: boolean;
  #hasWarnedOfAge = false;
  #hasWarnedOfExit = false;
  #hasWarnedOfLoss = false;

  constructor(reporter: Reporter, { callKind, keepAlive, mayBeForgotten }: ResolvedAcquire) {
    this.#reporter = reporter;
    this.#isManual = CALL_KINDS[callKind].heldBy === "application";
    this.#keepAlive = keepAlive;
    this.#mayBeForgotten = mayBeForgotten;
  }

  onExtended(key: string, heldMs: number): void {
    if (!this.#mayBeForgotten || !this.#keepAlive) return;
    if (this.#hasWarnedOfAge || heldMs < LONG_HOLD_MINUTES * 60_000) return;
    this.#hasWarnedOfAge = true;
    const message =
      `lock ${formatKey(key)} has been held for ${LONG_HOLD_MINUTES} minutes, and is renewed until you release it. ` +
      "Pass keepAlive: true if that is intended, or keepAlive: false to let it expire";
    this.#reporter.warnOnce({ code: "LONG_HOLD", message, key });
  }

  onKeepingProcessAlive(key: string): void {
    if (!this.#mayBeForgotten || this.#hasWarnedOfExit) return;
    this.#hasWarnedOfExit = true;
    const remedy = this.#keepAlive
      ? "Release it, or pass keepAlive: true if that is intended"
      : "Release it, or call lease.detach() to leave the lock in place";
    const message = `this process seems to have nothing left to do, but can't exit because it still holds lock ${formatKey(key)}. ${remedy}`;
    this.#reporter.warnOnce({ code: "LONG_HOLD", message, key });
  }

  /**
   * An expiry alone may be intended. A release after it shows that the work took longer than the lock lasted.
   */
  onReleasedAfterLoss(key: string, reason: LossReason): void {
    // A callback's call rejects with `LEASE_LOST` instead.
    if (!this.#isManual) return;
    const remedy =
      reason === "expired" && !this.#keepAlive
        ? "Remove keepAlive: false to have it renewed"
        : "Check for duplicate work, and stop working when lease.signal aborts";
    this.#warnOfLoss(
      key,
      `was lost (${reason}) before you released it, so some work may have run without it. ${remedy}`,
    );
  }

  /** The lease was still valid, but its lock has disappeared since the last renewal. */
  onLockMissing(key: string): void {
    const what =
      "was already gone when it was released. If it was deleted or force-released, check for duplicate work. If its " +
      "backends have restarted and are quarantined, nobody else has held it";
    this.#warnOfLoss(key, what);
  }

  #warnOfLoss(key: string, what: string): void {
    if (this.#hasWarnedOfLoss) return;
    this.#hasWarnedOfLoss = true;
    this.#reporter.warn({ code: "LOST_BEFORE_RELEASE", message: `lock ${formatKey(key)} ${what}`, key });
  }
}
