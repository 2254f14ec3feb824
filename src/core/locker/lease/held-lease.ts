/**
 * The lease on a lock that was won. It is held until it is released or lost, and never held again after that.
 * It checks the clock on every use, so it expires without any help from the backends.
 *
 * A lease ends in one of three ways:
 *
 * - `release`, `releaseInBatch` and `discard` delete its locks.
 * - `detach` and `abandon` leave them on the backends. The state is "released" all the same.
 * - `lose` leaves them too, and aborts the signal, because the holder didn't ask for the end.
 *
 * While it is held, it is due for a renewal, or else for its expiry (`renewer.ts`). The lease on a long lock,
 * whose TTL exceeds `maxValidityMs`, would expire before the lock does. So even without `keepAlive` it is
 * confirmed in the background, by extensions to what is left of the TTL.
 */
import { inspect, type InspectOptions } from "node:util";
import { currentContext, type AsyncContext } from "../../runtime/async-context.js";
import { LEASE_PARTS, type LeasePart } from "../../runtime/lease-parts.js";
import { InvalidOptionError, LeaseLostError, type LossReason } from "../../errors/errors.js";
import { optionNames, rejectUnknownOptions } from "../../errors/validate.js";
import { CALL_KINDS } from "../../options/call-kinds.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import { brokenBy } from "../../protocol/assert.js";
import { renewalAllowanceMs } from "../../protocol/deadlines.js";
import { after, elapsedMs, latest, type Instant, type System } from "../../protocol/time.js";
import { lossInstant, trustedTtlMs, validityMs } from "../../protocol/validity.js";
import { COPY_DELAY_MS } from "../../tuning/constants.js";
import { renewalDelayMs } from "../../tuning/renewal-delay.js";
import type { LockerContext } from "../context.js";
import type { DetachOptions, ExtendOptions, Lease, LeaseJson, ReleaseOutcome } from "../lease.js";
import { shownOwner } from "../report/events.js";
import { createCallbackController, orTimeout } from "../time/interruption.js";
import { copyLock, extendLock, type ExtensionOutcome, type SentExtension } from "../vote/extend.js";
import type { Acquired } from "../vote/outcome.js";
import { releaseLock } from "../vote/release.js";
import type { ReplicatedLock } from "../vote/replicated-lock.js";
import {
  checkCanLast,
  checkLasts,
  confirmEverywhere,
  formatDetached,
  resolveDetach,
} from "./detached-lock.js";
import {
  causeOfExpiry,
  checkExtension,
  notDetachableError,
  notExtendedError,
  tooShortError,
  type LossCause,
} from "./lease-errors.js";
import { LeaseReporter } from "./lease-reporter.js";
import { bucketOf, type Watched } from "./renewer.js";

const EXTEND_OPTIONS = optionNames<ExtendOptions>({ ttlMs: true });

/**
 * In place of a TTL: confirms a lock without prolonging it. The number is computed when the request is sent.
 */
const REST_OF_TTL = Infinity;

type State = LeaseJson["state"];

export class HeldLease implements Lease, Watched, LeasePart {
  /** The key as the caller knows it. `lockKey` is the key on the backends. */
  key: string;
  /** Every extension stores it on the backends. */
  token: number;
  // All other fields are private, because loggers and `{ ...lease }` would show them.
  readonly #asyncContext: AsyncContext = currentContext();
  readonly #reporter: LeaseReporter;
  readonly #lock: ReplicatedLock;
  readonly #context: LockerContext;
  readonly #system: System;
  /** The caller holds the lease itself, so no callback is known to depend on it. */
  readonly #isManual: boolean;
  /** What renewals and `extend()` ask for. */
  #ttlMs: number;
  #state: State = "held";
  readonly #wonAt: Instant;
  #validUntil: Instant;
  /** The TTL from which that was computed. */
  #validTtlMs: number;
  /** When the TTL of a long lock ends. Undefined if the validity already reaches that far. */
  #ttlEndsAt: Instant | undefined;
  /** The TTL to which `keepAlive` extends the lease, or 0 without it. */
  #keepAliveTtlMs = 0;
  /** Infinity if the lease isn't renewed, or a renewal is under way. */
  #renewAt = Infinity;
  /** The number of consecutive failed renewals. */
  #failures = 0;
  #isCopied = false;
  /** The renewer's `blockedMs` when the current validity began. */
  #blockedBeforeMs: number;
  #lossCause: LossCause | undefined;
  #signal: AbortSignal | undefined;
  /** The abort controllers of its own signal, and of the callbacks that run under it. */
  #controllers: Set<AbortController> | undefined;
  /** The most recently requested extension. Undefined if none is in flight or queued. */
  #extending: Promise<ExtensionOutcome> | undefined;
  #releasing: Promise<ReleaseOutcome> | undefined;
  #afterRelease: (() => void) | undefined;

  constructor(context: LockerContext, acquired: Acquired, options: ResolvedAcquire) {
    const { renewer } = context.heldLeases;
    const { grant } = acquired;
    this.key = grant.lock.key;
    this.token = Number(grant.token);
    this.#wonAt = grant.wonAt;
    this.#validUntil = grant.validUntil;
    this.#validTtlMs = grant.ttlMs;
    this.#reporter = new LeaseReporter(this, acquired, options);
    this.#lock = grant.lock;
    this.#context = context;
    this.#system = context.system;
    this.#isManual = CALL_KINDS[options.callKind].heldBy === "application";
    this.#ttlMs = grant.ttlMs;
    this.#blockedBeforeMs = renewer.blockedMs;
  }

  get context(): LockerContext {
    return this.#context;
  }

  /**
   * The async context of the call that acquired the lease. Its events, logs and abort listeners run there.
   */
  get asyncContext(): AsyncContext {
    return this.#asyncContext;
  }

  get reporter(): LeaseReporter {
    return this.#reporter;
  }

  /** True if the application ends the lease itself. Otherwise one of this locker's calls does. */
  get isManual(): boolean {
    return this.#isManual;
  }

  /** True once its holder has asked for a release, or has left the lock behind on purpose. */
  get isGivenUp(): boolean {
    return this.#releasing !== undefined;
  }

  /** The key on the backends. */
  get lockKey(): string {
    return this.#lock.key;
  }

  /** For a recipe, before any caller has seen the lease: sets the name or number that callers know. */
  shownAs<Shown extends { readonly key: string } | { readonly permit: number }>(shown: Shown): this & Shown {
    return Object.assign(this, shown);
  }

  /** For a writer, before any caller has seen the lease. It only counts once an extension has stored it. */
  raiseToken(token: number): void {
    this.token = Math.max(this.token, token);
  }

  // Validity

  get validUntil(): Instant {
    return this.#validUntil;
  }

  /** When the lease counts as lost unless it is extended. */
  get lossAt(): Instant {
    return lossInstant(this.#validUntil, validityMs(this.#validTtlMs, this.context.clockBounds));
  }

  /** How long ago the lock was won. */
  heldMs(): number {
    return elapsedMs(this.#wonAt, this.#system.now());
  }

  get remainingMs(): number {
    const now = this.#readClock();
    return this.#state === "held" ? Math.floor(elapsedMs(now, this.validUntil)) : 0;
  }

  assertHeld(forMs = 0): void {
    if (!(forMs >= 0)) {
      throw new InvalidOptionError("assertHeld(forMs)", "a non-negative number of milliseconds", forMs);
    }
    const remainingMs = this.remainingMs;

    if (this.#state !== "held") throw this.#lossError(this.#state);
    if (remainingMs < forMs) throw tooShortError(this, { remainingMs, forMs }, this.context.clockBounds);
  }

  /** Reads the clock, and marks the lease as lost if it has expired. */
  #readClock(): Instant {
    const now = this.#system.nowIncludingSuspend();
    this.#expireAt(now);
    return now;
  }

  /** The last fraction of a millisecond doesn't count, so that `remainingMs` is only 0 after the end. */
  #expireAt(now: Instant): void {
    if (this.#state === "held" && elapsedMs(now, this.validUntil) < 1) this.lose("expired");
  }

  // Extending

  async extend(options: ExtendOptions = {}): Promise<number> {
    rejectUnknownOptions(options, EXTEND_OPTIONS, "the options of extend");
    const { ttlMs } = options;
    const wantedMs =
      ttlMs === undefined ? this.#ttlMs : checkExtension(ttlMs, this.#lock.owner, this.context.clockBounds);

    const startedAt = this.#system.now();
    const extending = this.extendOnce(wantedMs);
    this.#system.eventLoop?.sendNow();
    this.#assertExtended(await extending, startedAt);
    return this.remainingMs;
  }

  #assertExtended({ kind, votes }: ExtensionOutcome, startedAt: Instant): void {
    if (this.#state !== "held") throw this.#lossError(this.#state);
    if (kind === "extended") return;

    const waitedMs = elapsedMs(startedAt, this.#system.now());
    throw notExtendedError(this.context, { key: this.key, votes: votes(), waitedMs });
  }

  /** Extensions run one at a time, so that the replies to two of them can never add up to a quorum. */
  extendOnce(ttlMs: number): Promise<ExtensionOutcome> {
    const run = (): Promise<ExtensionOutcome> => this.#extendNow(ttlMs);
    const extension = (this.#extending?.then(run) ?? run()).finally(() => {
      if (this.#extending === extension) this.#extending = undefined;
    });
    this.#extending = extension;
    return extension;
  }

  async #extendNow(wantedMs: number): Promise<ExtensionOutcome> {
    const now = this.#readClock();
    if (this.#state !== "held")
      return { kind: "over", votes: () => [], allAnswered: () => Promise.resolve() };

    const { context, validUntil } = this;
    // If a confirmation asked for the whole TTL, a lock that nobody releases would never end.
    const askedMs = wantedMs === REST_OF_TTL ? this.#restOfTtlMs(now) : wantedMs;
    // Suppose A and B restart, and get the lock back with only its usual TTL. If the process then died, they
    // would grant the key before the minimum hold is over.
    const ttlMs = Math.max(askedMs, this.#lock.restOfMinHoldMs());

    // If the extension is longer than the current TTL, its deadline must still leave time for a retry.
    const shorterMs = Math.min(ttlMs, this.#validTtlMs);
    const isRenewed = this.#keepAliveTtlMs > 0 || wantedMs === REST_OF_TTL;
    const extending = extendLock(context, {
      lock: this.#lock,
      token: BigInt(this.token),
      ttlMs,
      deadlineMs: context.timeLimitMs(shorterMs),
      lateVoteMs: context.lateVoteMs(shorterMs, isRenewed),
      // Only a lock that is long, or about to be detached, is confirmed for the rest of its TTL.
      outlivesHolder: wantedMs === REST_OF_TTL,
      onOverdue: (outcome) => this.#onAtRisk(outcome),
      validUntil,
    });
    // Whatever runs next may block the event loop until the lock has expired.
    this.#system.eventLoop?.hurry();

    const { blockedMs } = this.#context.heldLeases.renewer;
    const outcome = await extending;
    if (outcome.kind === "extended") this.#blockedBeforeMs = blockedMs;
    return this.#onExtension(outcome, ttlMs);
  }

  /** The lease may have ended while the extension was in flight. */
  #onExtension(outcome: SentExtension, ttlMs: number): ExtensionOutcome {
    if (this.#state !== "held") return { ...outcome, kind: "over" };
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
    if (validUntil !== this.#validUntil) {
      const broken = brokenBy({ token, fence: 0n, quorum, size, sentAt, ttlMs, validUntil });
      if (broken !== undefined) {
        reporter.warnOfDroppedLease(this.key, broken);
        return this.lose("expired");
      }
      this.#validUntil = validUntil;
      this.#validTtlMs = ttlMs;
    }

    // The confirmations of a long lock end once the validity covers the rest. They round down.
    const endsAt = latest(this.#ttlEndsAt ?? sentAt, after(sentAt, ttlMs));
    const isCovered = elapsedMs(sentAt, endsAt) < trustedTtlMs(ttlMs, this.context.clockBounds) + 1;
    this.#ttlEndsAt = isCovered ? undefined : endsAt;
    this.#failures = 0;
    this.#isCopied = true;
    this.#schedule();
  }

  /** See {@link REST_OF_TTL}. At least 1, because a TTL of 0 would only raise the counter. */
  #restOfTtlMs(now: Instant): number {
    const marginMs = this.#validTtlMs - validityMs(this.#validTtlMs, this.context.clockBounds);
    return Math.max(1, Math.floor(elapsedMs(now, this.#ttlEndsAt ?? after(this.#validUntil, marginMs))));
  }

  #onAtRisk({ votes }: Pick<ExtensionOutcome, "votes">): void {
    if (this.remainingMs > 0) this.reporter.onAtRisk(votes);
  }

  // Renewing

  /** Keeps extending the lease to `ttlMs`. With 0, the lease only lasts until the lock's TTL has passed. */
  startRenewal(ttlMs: number): void {
    this.#keepAliveTtlMs = ttlMs;
    this.#schedule();
  }

  get dueAt(): number {
    return Math.ceil(Math.min(this.lossAt, this.#renewAt));
  }

  onDue(now: Instant): void {
    if (now >= this.lossAt) return this.lose("expired");
    this.#renewAt = Infinity;
    void this.#context.heldLeases.renewer.limit(async () => {
      const ttlMs = this.#renewalTtlMs();
      if (ttlMs === 0 || (await this.extendOnce(ttlMs)).kind === "extended") return;
      this.#failures++;
      this.#schedule();
    });
  }

  /** A lock that lasts gets a copy on the backends that hedging has spared. Most busy locks end sooner. */
  onTick(now: Instant): void {
    if (this.#isCopied || this.#state !== "held" || elapsedMs(this.#wonAt, now) < COPY_DELAY_MS) return;
    this.#isCopied = true;
    const ttlMs = this.#restOfTtlMs(now);
    copyLock(this.context, { lock: this.#lock, token: BigInt(this.token), ttlMs, outlivesHolder: false });
  }

  /** 0 if the lease is only watched. */
  #renewalTtlMs(): number {
    return this.#keepAliveTtlMs || (this.#ttlEndsAt === undefined ? 0 : REST_OF_TTL);
  }

  #schedule(): void {
    if (this.#state !== "held") return;
    const { clockBounds, resolved } = this.context;
    const [now, ttlMs] = [this.#system.now(), this.#renewalTtlMs()];
    const state = {
      remainingMs: elapsedMs(now, this.#validUntil),
      validityMs: validityMs(ttlMs, clockBounds),
      failures: this.#failures,
      failoverMs: resolved.failoverMs,
    };
    this.#renewAt = ttlMs === 0 ? Infinity : bucketOf(now, renewalDelayMs(state, this.#system.random()));
    this.#context.heldLeases.renewer.watch(this, now);
  }

  /** From now on, renewals and `extend()` ask for this TTL. */
  adoptTtl(ttlMs: number): void {
    this.#ttlMs = ttlMs;
    if (this.#keepAliveTtlMs > 0) this.startRenewal(ttlMs);
  }

  /** See `recipes/min-hold.ts`. */
  keepLockUntil(endsAt: Instant | undefined): void {
    this.#lock.keepUntil(endsAt);
  }

  /**
   * For a callback that is running while its locker closes: the lease goes on until it is released. Returns
   * the reason for the callback's signal, or undefined if the lease has ended already.
   */
  keepPastClose(): LeaseLostError | undefined {
    if (this.remainingMs === 0) return undefined;
    this.#context.heldLeases.keep(this);
    return this.#lossError("closed");
  }

  // Releasing

  release(): Promise<ReleaseOutcome> {
    const released = this.releaseInBatch();
    // The application may block the event loop next, without awaiting the release. A quiet lease is released
    // by our own code, so its request can wait for a batch.
    if (!this.reporter.isQuiet) this.#system.eventLoop?.sendNow();
    return released;
  }

  /** For a caller that awaits the outcome, so that the request can wait for the others of this iteration. */
  releaseInBatch(): Promise<ReleaseOutcome> {
    if (this.#releasing !== undefined) return this.#releasing;
    this.#releasing = this.#releaseOnce(this.#extending);

    // Closing leaves the lock in place, so it has protected the work until now unless it has expired.
    const state = this.#state;
    const isStillLocked = state === "closed" && this.#system.now() < this.validUntil;
    if (isLost(state) && !isStillLocked) this.reporter.onReleasedAfterLoss(state, this.#lossCause);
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
    this.#context.heldLeases.onReleasing();
    // The cheap clock is enough, since this only decides whether the lease is reported as lost.
    this.#expireAt(this.#system.now());
    if (this.#state === "held") this.#end("released");

    // An extension that arrived after the release could recreate the lock, so wait for the one in flight.
    if (extending === undefined) return this.#releaseNow();
    const deadlineMs = renewalAllowanceMs(trustedTtlMs(this.#ttlMs, this.context.clockBounds));
    return orTimeout(this.#system, deadlineMs, extending).then(() => this.#releaseNow());
  }

  #releaseNow(): Promise<ReleaseOutcome> {
    const { context } = this;
    context.fairnessPause.onReleasing(this.lockKey, this.heldMs());

    return releaseLock(context, this.#lock, context.timeLimitMs(this.#ttlMs)).then((outcome) => {
      this.#context.heldLeases.onReleased();
      context.fairnessPause.onReleased(this.lockKey);
      this.reporter.onReleased(outcome, { wasLost: isLost(this.#state) });
      this.#afterRelease?.();
      return outcome;
    });
  }

  /** Sets the one listener that is called once the backends have answered the release. */
  afterRelease(listener: () => void): void {
    this.#afterRelease = listener;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  // Ending without a release

  async detach(options: DetachOptions = {}): Promise<string> {
    const { mayEndEarly } = resolveDetach(options);
    if (this.#keepAliveTtlMs > 0) throw notDetachableError(this.key);
    this.assertHeld();

    const startedAt = this.#system.now();
    const needsDisks = (): boolean =>
      !mayEndEarly && this.#restOfTtlMs(this.#system.now()) > this.context.clockBounds.maxValidityMs;
    if (needsDisks()) checkCanLast(this.context, this.key);
    const outcome = await confirmEverywhere(this, () => this.extendOnce(REST_OF_TTL));
    this.#readClock();
    this.#assertExtended(outcome, startedAt);
    if (needsDisks()) checkLasts(this.context, this.key, outcome, startedAt);

    this.abandon();
    return formatDetached(this.#lock);
  }

  /**
   * Ends the lease, but leaves its locks on the backends until they expire. A later `release` sends nothing.
   */
  abandon(): void {
    if (this.#state === "held") {
      this.#end("released");
      this.reporter.onEndedWithoutRelease();
    }
    this.#releasing ??= Promise.resolve("not-owner");
  }

  lose(reason: LossReason, knownCause: LossCause = {}): void {
    if (this.#state !== "held") return;

    const isPlanned = this.endsAsPlanned(reason);
    const cause = reason === "expired" ? this.#causeOfExpiry() : knownCause;
    this.#lossCause = cause;
    this.#end(reason);

    if (isPlanned) this.reporter.onEndedWithoutRelease();
    else this.reporter.onLost(reason, cause);
    for (const controller of this.#controllers ?? []) controller.abort(this.#lossError(reason));
  }

  /** For `loseLease`. It has the effects of a forced release, but needs no renewal to find out. */
  async revoke(): Promise<void> {
    if (this.#state === "released") return;
    this.lose("revoked");
    this.keepLockUntil(undefined);
    await releaseLock(this.context, this.#lock, this.context.timeLimitMs(this.#ttlMs));
  }

  #causeOfExpiry(): LossCause {
    const blockedMs = this.#context.heldLeases.renewer.countBlockedMs() - this.#blockedBeforeMs;
    return causeOfExpiry(this.context, { blockedMs, ttlMs: this.#validTtlMs });
  }

  /**
   * True if the lock lasts as long as the caller has asked for, although the lease ends now. Throttles leave
   * their locks to expire all day, so that is no cause for alarm. If work did outlast the lock, its release
   * warns.
   */
  endsAsPlanned(reason: LossReason): boolean {
    if (!this.#isManual || this.#keepAliveTtlMs > 0) return false;
    switch (reason) {
      case "expired":
        // The lease on a long lock expires before its TTL if it can't be confirmed.
        return this.#system.nowIncludingSuspend() >= (this.#ttlEndsAt ?? -Infinity);
      case "closed":
        return true;
      case "revoked":
        return false;
    }
  }

  /** The only way out of the state "held". */
  #end(state: Exclude<State, "held">): void {
    this.#state = state;
    this.#context.heldLeases.onEnding(this);
    this.#lock.end();
    this.#context.heldLeases.renewer.remove(this);
    this.context.drain.onLeaseEnded(this);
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
    if (isLost(this.#state)) controller.abort(this.#lossError(this.#state));
    else (this.#controllers ??= new Set()).add(controller);
    return () => this.#controllers?.delete(controller);
  }

  #lossError(state: Exclude<State, "held">): LeaseLostError {
    return new LeaseLostError(this, state, this.#lossCause);
  }

  // Printing

  toJSON(): LeaseJson {
    const { remainingMs } = this;
    return {
      key: this.key,
      token: this.token,
      state: this.#state,
      remainingMs,
      ...shownOwner(this.#lock.owner),
    };
  }

  static {
    // This isn't a method, because the symbol can't appear in the generated type declarations.
    Object.defineProperty(this.prototype, inspect.custom, {
      value(this: HeldLease, _depth: number, options: InspectOptions): string {
        return `Lease ${inspect(this.toJSON(), options)}`;
      },
    });
    Object.defineProperty(this.prototype, LEASE_PARTS, {
      get(this: HeldLease): readonly LeasePart[] {
        return [this];
      },
    });
  }
}

/** The leases of a call that locks one key or several. */
export function leasesIn(held: HeldLease | readonly HeldLease[]): readonly HeldLease[] {
  return held instanceof HeldLease ? [held] : held;
}

function isLost(state: State): state is LossReason {
  return state !== "held" && state !== "released";
}
