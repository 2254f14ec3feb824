/**
 * The lease on a lock that was won. It drives the state machine of `lease-life.ts`, with the clock and the
 * backends' replies. It checks the clock on every use, so it expires without any help from the backends.
 *
 * - `extendOnce` prolongs it, and `renewal.ts` calls that in the background.
 * - `release` ends it and deletes its lock. `abandon` ends it and leaves the lock.
 * - `lose` leaves the lock too, and aborts the signal, because the holder didn't ask for the end.
 *
 * Applications never see this object, only a view of it (`lease-view.ts`). Its parts, such as `lock`, are for
 * this folder: the linter keeps `plain/` and `recipes/` to its methods.
 */
import { InvalidOptionError, LeaseLostError, type LossReason } from "../../errors/errors.js";
import { CALL_KINDS } from "../../options/call-kinds.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import { brokenBy } from "../../protocol/assert.js";
import { renewalAllowanceMs } from "../../protocol/deadlines.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import { trustedTtlMs } from "../../protocol/validity.js";
import { currentContext, type AsyncContext } from "../../runtime/async-context.js";
import type { LockerContext } from "../context.js";
import type { LeaseJson, ReleaseOutcome } from "../lease.js";
import { shownOwner } from "../report/events.js";
import { createCallbackController, orTimeout } from "../time/interruption.js";
import { extendLock, type ExtensionOutcome, type SentExtension } from "../vote/extend.js";
import type { Acquired } from "../vote/outcome.js";
import { releaseLock } from "../vote/release.js";
import type { ReplicatedLock } from "../vote/replicated-lock.js";
import { causeOfExpiry, tooShortError, type LossCause } from "./lease-errors.js";
import { LeaseLife } from "./lease-life.js";
import { LeaseReporter } from "./lease-reporter.js";
import { LongTtl } from "./long-ttl.js";
import { Renewal, ttlMsOf, type WantedTtl } from "./renewal.js";

export class HeldLease {
  readonly context: LockerContext;
  readonly lock: ReplicatedLock;
  readonly life: LeaseLife;
  readonly renewal: Renewal<HeldLease>;
  readonly reporter: LeaseReporter;
  /** That of the call that acquired the lease. Its events, logs and abort listeners run there. */
  readonly asyncContext: AsyncContext = currentContext();
  /** True if the application ends the lease itself. Otherwise one of this locker's calls does. */
  readonly isManual: boolean;
  #key: string;
  #token: number;
  #ttlMs: number;
  /** Defined once the lock may outlast the lease. */
  #longTtl: LongTtl | undefined;
  /** The token of the grant, if renewals raise it. */
  #risesFrom: number | undefined;
  #onReleased: (() => void) | undefined;
  readonly #wonAt: Instant;
  /** The renewer's `blockedMs` when the current validity began. */
  #blockedBeforeMs: number;
  #lossCause: LossCause | undefined;
  #signal: AbortSignal | undefined;
  /** The abort controllers of its own signal, and of the callbacks that run under it. */
  #controllers: Set<AbortController> | undefined;
  /** The most recently requested extension. Undefined if none is in flight or queued. */
  #extending: Promise<ExtensionOutcome> | undefined;
  #releasing: Promise<ReleaseOutcome> | undefined;

  constructor(context: LockerContext, acquired: Acquired, options: ResolvedAcquire) {
    const { grant } = acquired;
    const { renewer } = context.heldLeases;
    this.#key = grant.lock.key;
    this.#token = Number(grant.token);
    this.#ttlMs = grant.ttlMs;
    this.context = context;
    this.lock = grant.lock;
    this.life = new LeaseLife(grant, context.clockBounds);
    this.renewal = new Renewal<HeldLease>(this, renewer);
    this.reporter = new LeaseReporter(this, acquired, options);
    this.isManual = CALL_KINDS[options.callKind].heldBy === "application";
    this.#wonAt = grant.wonAt;
    this.#blockedBeforeMs = renewer.blockedMs;
  }

  /** The key as the caller knows it. `lock.key` is the key on the backends. */
  get key(): string {
    return this.#key;
  }

  /**
   * Every extension stores it on the backends. It never changes, unless {@link raiseTokenWithRenewals} is
   * called. It then rises at once, and after each successful extension.
   */
  get token(): number {
    return this.#token;
  }

  /** What `extend()` asks for by default. */
  get ttlMs(): number {
    return this.#ttlMs;
  }

  /** So that it can stand where a lease on several keys can. */
  get leases(): readonly HeldLease[] {
    return [this];
  }

  /** How long ago the lock was won. */
  heldMs(now: Instant = this.context.system.now()): number {
    return elapsedMs(this.#wonAt, now);
  }

  toJSON(): LeaseJson {
    const { key, token, remainingMs } = this;
    return { key, token, state: this.life.state, remainingMs, ...shownOwner(this.lock.owner) };
  }

  // What the kinds of lock may change

  /** For a lock that stands for another, as a slot does for its writer. Events and errors use this name. */
  nameAs(key: string): void {
    this.#key = key;
  }

  /** From now on, renewals and `extend()` ask for this TTL. */
  adoptTtl(ttlMs: number): void {
    this.#ttlMs = ttlMs;
    if (this.renewal.keepsAlive) this.renewal.start(ttlMs);
  }

  /** Call this before the first extension to a long TTL; see `long-ttl.ts`. */
  confirmUntilTtlEnds(): void {
    this.#longTtl = new LongTtl(this.life, this.context.clockBounds);
  }

  /** The lease then only lasts until its lock's TTL has passed. */
  stopRenewing(): void {
    this.renewal.start(0);
  }

  /** Until `endsAt`, a release only shortens the lock. Undefined lifts that. */
  keepLockUntil(endsAt: Instant | undefined): void {
    this.lock.keepUntil(endsAt);
  }

  /** `listener` is called when the backends have answered the release. */
  whenReleased(listener: () => void): void {
    this.#onReleased = listener;
  }

  /**
   * Makes each renewal store a higher token in the key's counter, as a sign of life. That is only for a lease
   * whose token no guard ever sees: the record of `quorum-lock run` (`operator/cli/run/recorded-run.ts`).
   *
   * The token rises as the clock does, by one for each microsecond. Suppose C pauses for two seconds, and then
   * grants the lock with a fence from its own clock. Steps of one would never exceed C's counter.
   */
  raiseTokenWithRenewals(): void {
    this.#risesFrom = this.#token;
    this.#raiseToken();
  }

  #raiseToken(): void {
    if (this.#risesFrom !== undefined) this.#token = this.#risesFrom + 1 + Math.ceil(this.heldMs() * 1_000);
  }

  // Validity

  get remainingMs(): number {
    return this.life.remainingMs(this.#readClock());
  }

  assertHeld(forMs = 0): void {
    if (!(forMs >= 0)) {
      throw new InvalidOptionError("assertHeld(forMs)", "a non-negative number of milliseconds", forMs);
    }
    const remainingMs = this.remainingMs;

    if (this.life.state !== "held") throw this.#lossError(this.life.state);
    if (remainingMs < forMs) throw tooShortError(this, { remainingMs, forMs }, this.context.clockBounds);
  }

  /** Reads the clock, and marks the lease as lost if it has expired. */
  #readClock(): Instant {
    const now = this.context.system.nowIncludingSuspend();
    this.#expireAt(now);
    return now;
  }

  #expireAt(now: Instant): void {
    if (this.life.remainingMs(now) === 0) this.lose("expired");
  }

  // Extending

  /** Extensions run one at a time, so that the replies to two of them can never add up to a quorum. */
  extendOnce(ttl: WantedTtl): Promise<ExtensionOutcome> {
    const run = (): Promise<ExtensionOutcome> => this.#extendNow(ttl);
    const extension = (this.#extending?.then(run) ?? run()).finally(() => {
      if (this.#extending === extension) this.#extending = undefined;
    });
    this.#extending = extension;
    return extension;
  }

  async #extendNow(wanted: WantedTtl): Promise<ExtensionOutcome> {
    const { context, life, lock } = this;
    const now = this.#readClock();
    if (life.state !== "held") return { kind: "over", votes: () => [], allAnswered: () => Promise.resolve() };

    // Suppose A and B restart, and get the lock back with only its usual TTL. If the process then died, they
    // would grant the key before the minimum hold is over.
    const ttlMs = Math.max(ttlMsOf(wanted, now), lock.restOfMinHoldMs());
    // If the extension is longer than the current TTL, its deadline must still leave time for a retry.
    const shorterMs = Math.min(ttlMs, life.ttlMs);
    // Only a lock that is long, or about to be detached, is confirmed for the rest of its TTL.
    const isConfirmation = typeof wanted === "function";
    const extending = extendLock(context, {
      lock,
      token: BigInt(this.token),
      ttlMs,
      deadlineMs: context.timeLimitMs(shorterMs),
      lateVoteMs: context.lateVoteMs(shorterMs, this.renewal.keepsAlive || isConfirmation),
      outlivesHolder: isConfirmation,
      onOverdue: (outcome) => this.#onAtRisk(outcome),
      validUntil: life.validUntil,
    });
    // Whatever runs next may block the event loop until the lock has expired.
    context.system.eventLoop?.hurry();

    const { blockedMs } = context.heldLeases.renewer;
    const outcome = await extending;
    if (outcome.kind === "extended") this.#blockedBeforeMs = blockedMs;
    return this.#onExtension(outcome, ttlMs);
  }

  /** The lease may have ended while the extension was in flight. */
  #onExtension(outcome: SentExtension, ttlMs: number): ExtensionOutcome {
    if (this.life.state !== "held") {
      // Once the release has been sent, it may be the reason why the backends lack the lock.
      const wasGone = outcome.kind === "revoked" && this.lock.stage !== "released";
      return wasGone ? outcome : { ...outcome, kind: "over" };
    }
    switch (outcome.kind) {
      case "extended":
        this.#moveExpiry(outcome, ttlMs);
        this.reporter.onExtended(outcome.votes);
        return outcome;
      case "revoked":
        this.lose("revoked");
        return outcome;
      case "failed":
      case "over":
        this.#onAtRisk(outcome);
        return outcome;
    }
  }

  #moveExpiry({ sentAt, validUntil }: SentExtension, ttlMs: number): void {
    const { endpoints, quorum, reporter } = this.context;
    const [token, size] = [BigInt(this.token), endpoints.length];
    if (validUntil !== this.life.validUntil) {
      const broken = brokenBy({ token, fence: 0n, quorum, size, sentAt, ttlMs, validUntil });
      if (broken !== undefined) {
        reporter.warnOfDroppedLease(this.key, broken);
        return this.lose("expired");
      }
      this.life.extend({ validUntil, ttlMs });
    }
    if (this.#longTtl !== undefined) this.renewal.confirmation = this.#longTtl.onExtended(sentAt, ttlMs);
    this.#raiseToken();
    this.renewal.onExtended();
  }

  #onAtRisk({ votes }: Pick<ExtensionOutcome, "votes">): void {
    if (this.remainingMs > 0) this.reporter.onAtRisk(votes);
  }

  // The holder's ends

  /** True once its holder has asked for a release, or has left the lock behind on purpose. */
  get isGivenUp(): boolean {
    return this.#releasing !== undefined;
  }

  /**
   * Never rejects, and is safe to call again. The request waits for the others of this iteration of the event
   * loop, so a caller that may block the loop next must send it with `sendNow`.
   */
  release(): Promise<ReleaseOutcome> {
    if (this.#releasing !== undefined) return this.#releasing;
    this.#releasing = this.#releaseOnce(this.#extending);

    // Closing leaves the lock in place, so it has protected the work until now unless it has expired.
    const { loss, validUntil } = this.life;
    const isStillLocked = loss === "closed" && this.context.system.now() < validUntil;
    if (loss !== undefined && !isStillLocked) this.reporter.onReleasedAfterLoss(loss, this.#lossCause);
    return this.#releasing;
  }

  /**
   * Releases a lease that no caller has received. It doesn't wait for an extension in flight, because the
   * locker may be about to close. If that extension recreates a lock, its reply causes another release.
   */
  discard(): void {
    this.#releasing ??= this.#releaseOnce(undefined);
  }

  #releaseOnce(extending: Promise<unknown> | undefined): Promise<ReleaseOutcome> {
    const { heldLeases, system, clockBounds } = this.context;
    heldLeases.onReleasing();
    // The cheap clock is enough, since this only decides whether the lease is reported as lost.
    this.#expireAt(system.now());
    if (this.life.state === "held") this.#end("released");

    // An extension that arrived after the release could recreate the lock, so wait for the one in flight.
    if (extending === undefined) return this.#releaseNow();
    const deadlineMs = renewalAllowanceMs(trustedTtlMs(this.ttlMs, clockBounds));
    return orTimeout(system, deadlineMs, extending).then(() => this.#releaseNow());
  }

  #releaseNow(): Promise<ReleaseOutcome> {
    const { context, lock } = this;
    context.fairnessPause.onReleasing(lock.key, this.heldMs());

    return releaseLock(context, lock, context.timeLimitMs(this.ttlMs)).then((outcome) => {
      context.heldLeases.onReleased();
      context.fairnessPause.onReleased(lock.key);
      this.reporter.onReleased(outcome, { wasLost: this.life.loss !== undefined });
      this.#onReleased?.();
      return outcome;
    });
  }

  /**
   * Ends the lease, but leaves its locks on the backends until they expire. A later `release` sends nothing.
   */
  abandon(): void {
    if (this.life.state === "held") {
      this.#end("released");
      this.reporter.onEndedWithoutRelease();
    }
    this.#releasing ??= Promise.resolve("not-owner");
  }

  // Losses

  lose(reason: LossReason, knownCause: LossCause = {}): void {
    if (this.life.state !== "held") return;

    const isPlanned = this.#endsAsPlanned(reason);
    const cause = reason === "expired" ? this.#causeOfExpiry() : knownCause;
    this.#lossCause = cause;
    this.#end(reason);

    if (isPlanned) this.reporter.onEndedWithoutRelease();
    else this.reporter.onLost(reason, cause);
    for (const controller of this.#controllers ?? []) controller.abort(this.#lossError(reason));
  }

  #causeOfExpiry(): LossCause {
    const blockedMs = this.context.heldLeases.renewer.countBlockedMs() - this.#blockedBeforeMs;
    return causeOfExpiry(this.context, { blockedMs, ttlMs: this.life.ttlMs });
  }

  /**
   * True if the lock lasts as long as the caller has asked for, although the lease ends now. Throttles leave
   * their locks to expire all day, so that is no cause for alarm. If work did outlast the lock, its release
   * warns.
   */
  #endsAsPlanned(reason: LossReason): boolean {
    if (!this.isManual || this.renewal.keepsAlive) return false;
    switch (reason) {
      case "expired":
        // The lease on a long lock expires before its TTL if it can't be confirmed.
        return (this.renewal.confirmation?.(this.context.system.nowIncludingSuspend()) ?? 0) <= 0;
      case "closed":
        return true;
      case "revoked":
        return false;
    }
  }

  /** Every end goes through here. */
  #end(end: "released" | LossReason): void {
    const { heldLeases, drain } = this.context;
    this.life.end(end);
    heldLeases.onEnding(this);
    this.lock.end();
    heldLeases.renewer.remove(this);
    drain.onLeaseEnded(this);
  }

  // The loss signal

  get signal(): AbortSignal {
    if (this.#signal === undefined) {
      const controller = createCallbackController(this.asyncContext);
      this.#signal = controller.signal;
      this.abortOnLoss(controller);
    }
    return this.#signal;
  }

  /**
   * Aborts `controller` when the lease is lost, or at once if it has been. Returns a function that cancels
   * this.
   */
  abortOnLoss(controller: AbortController): () => void {
    this.#readClock();
    if (this.life.loss !== undefined) controller.abort(this.#lossError(this.life.loss));
    else (this.#controllers ??= new Set()).add(controller);
    return () => this.#controllers?.delete(controller);
  }

  #lossError(end: "released" | LossReason): LeaseLostError {
    return new LeaseLostError(this, end, this.#lossCause);
  }
}

/** The leases of a call that locks one key or several. */
export function leasesIn(held: HeldLease | readonly HeldLease[]): readonly HeldLease[] {
  return held instanceof HeldLease ? [held] : held;
}
