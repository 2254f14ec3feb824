/**
 * The events, metrics and warnings of one lease. Those after "acquired" run in the async context of the call
 * that acquired it.
 */
import type { AsyncContext } from "../../runtime/async-context.js";
import type { WriteRejection } from "../../errors/details.js";
import { type LossReason, type VoteReport } from "../../errors/errors.js";
import { formatKey } from "../../errors/format.js";
import { explained } from "../../errors/explain-outage.js";
import { blockedExplanation } from "../../errors/messages.js";
import { CALL_KINDS } from "../../options/call-kinds.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import { validityMs } from "../../protocol/validity.js";
import type { LockerContext } from "../context.js";
import type { ReleaseOutcome } from "../lease.js";
import { completeVotes } from "../status/availability.js";
import {
  shownOwner,
  type LeaseEnd,
  type LeaseEvent,
  type LockerEventName,
  type LockObserver,
  type ObservedLease,
  type Reports,
} from "../report/events.js";
import type { Acquired } from "../vote/outcome.js";
import type { LeaseWarnings } from "./lease-warnings.js";
import type { LossCause } from "./lease-errors.js";

type ReportedLease = ObservedLease & {
  readonly context: LockerContext;
  readonly asyncContext: AsyncContext;
  readonly life: { readonly validUntil: Instant };
  heldMs(): number;
};

export class LeaseReporter {
  readonly #lease: ReportedLease;
  readonly #owner: string;
  #warnings: LeaseWarnings | undefined;
  /** What the event "acquired" will say. It is dropped then, so that the attempt can be garbage-collected. */
  #unannounced: { readonly acquired: Acquired; readonly options: ResolvedAcquire } | undefined;

  constructor(lease: ReportedLease, acquired: Acquired, options: ResolvedAcquire) {
    this.#lease = lease;
    this.#owner = acquired.grant.lock.owner;
    this.#unannounced = { acquired, options };
  }

  /**
   * A lease that is part of a recipe, such as the gate of a writer, has no events, logs or metrics unless
   * it is announced.
   */
  get isQuiet(): boolean {
    return this.#unannounced !== undefined;
  }

  get warnings(): LeaseWarnings | undefined {
    return this.#warnings;
  }

  /** Call this when a call returns the lease, or is about to run a callback under it. */
  warnWith(warnings: LeaseWarnings | undefined): void {
    this.#warnings = warnings;
  }

  /** Reports the lease as acquired, unless that has been done. */
  announce(waitedMs: number): void {
    if (this.#unannounced === undefined) return;
    const { acquired, options } = this.#unannounced;
    this.#unannounced = undefined;

    const { reporter, clockBounds } = this.#lease.context;
    reporter.emit("acquired", () =>
      this.event({
        validityMs: validityMs(options.ttlMs, clockBounds),
        waitedMs,
        attempts: acquired.attempts,
        votes: acquired.grant.votes(),
      }),
    );
    const isLeader = CALL_KINDS[options.callKind].waits === "standby";
    reporter.notifyObservers((observer) => observer.acquired(this.#lease, waitedMs, isLeader));
  }

  onExtended(votes: () => readonly VoteReport[]): void {
    this.#emit("extended", () => this.event({ remainingMs: this.#remainingMs(), votes: votes() }));
    this.#warn((warnings) => warnings.onExtended(this.#lease.key, this.#lease.heldMs()));
  }

  /** An extension has failed or is overdue. */
  onAtRisk(votes: () => readonly VoteReport[]): void {
    const { context } = this.#lease;
    this.#emit("atRisk", () =>
      this.event({ remainingMs: this.#remainingMs(), votes: completeVotes(context, votes()) }),
    );
  }

  onLost(reason: LossReason, { blockedMs, outage }: LossCause): void {
    this.#emit("lost", () =>
      this.event({ reason, heldMs: this.#lease.heldMs(), ...(outage !== undefined && { outage }) }),
    );
    this.#notifyEnded(reason);
    if (blockedMs !== undefined) this.#warnOfBlock(blockedMs);
  }

  /** The holder may never see `LEASE_LOST`: its callback may throw another error, or it may be a leader. */
  #warnOfBlock(blockedMs: number): void {
    const { key, context, asyncContext } = this.#lease;
    if (context.reporter.recordIncident("blocked") === "ongoing") return;
    const why = blockedExplanation(blockedMs, context.clockBounds.maxValidityMs);
    const message = explained(`lock ${formatKey(key)} was lost`, why);
    asyncContext.runInAsyncScope(() => context.reporter.warn({ code: "EVENT_LOOP_BLOCKED", message, key }));
  }

  /** A guard tells every part of a lease, and the one with the rejected key reports it. */
  onWriteRejected({ key, ...rejection }: WriteRejection): void {
    if (key !== this.#lease.key) return;
    this.#emit("writeRejected", () => this.event(rejection));
    this.#notify((observer) => observer.rejected?.(this.#lease, rejection.code));
  }

  /** The lease has ended as its holder intended, but without a release. */
  onEndedWithoutRelease(): void {
    this.#notifyEnded("released");
  }

  /**
   * The backends have answered the release. If the lease was lost before, its end has already been reported.
   */
  onReleased(outcome: ReleaseOutcome, { wasLost }: { readonly wasLost: boolean }): void {
    this.#emit("released", () => this.event({ outcome, heldMs: this.#lease.heldMs() }));
    if (wasLost) return;

    if (outcome === "not-owner") this.#warn((warnings) => warnings.onLockMissing(this.#lease.key));
    this.#notifyEnded("released");
  }

  /** The holder has called `release`, but its work had outlasted the lock. */
  onReleasedAfterLoss(reason: LossReason, { blockedMs }: LossCause = {}): void {
    if (blockedMs !== undefined) this.#warnOfBlock(blockedMs);
    this.#warn((warnings) => warnings.onReleasedAfterLoss(this.#lease.key, reason));
  }

  /** Adds the fields that all of the lease's events have. */
  event<More extends object>(more: More): LeaseEvent & More {
    const { key, token } = this.#lease;
    return { key, token, ...shownOwner(this.#owner), ...more };
  }

  #remainingMs(): number {
    return elapsedMs(this.#lease.context.system.now(), this.#lease.life.validUntil);
  }

  #emit<Name extends LockerEventName>(name: Name, event: () => Reports[Name]): void {
    const { context, asyncContext } = this.#lease;
    if (!this.isQuiet) asyncContext.runInAsyncScope(() => context.reporter.emit(name, event));
  }

  #notifyEnded(end: LeaseEnd): void {
    this.#notify((observer) => observer.ended(this.#lease, end, this.#lease.heldMs()));
  }

  #notify(notify: (observer: LockObserver) => void): void {
    const { context, asyncContext } = this.#lease;
    if (this.isQuiet || !context.reporter.isObserved) return;
    asyncContext.runInAsyncScope(() => context.reporter.notifyObservers(notify));
  }

  #warn(warn: (warnings: LeaseWarnings) => void): void {
    const warnings = this.#warnings;
    if (warnings !== undefined) this.#lease.asyncContext.runInAsyncScope(() => warn(warnings));
  }
}
