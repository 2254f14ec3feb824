/**
 * The leases of one locker. It creates them from won attempts, reports them, and ends them when the locker
 * closes.
 */
import { ClosedError, type LocalLease } from "../../errors/errors.js";
import { CALL_KINDS } from "../../options/call-kinds.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import type { LockerContext } from "../context.js";
import type { Acquired } from "../vote/outcome.js";
import { HeldLease } from "./held-lease.js";
import { releaseLock } from "../vote/release.js";
import { Renewer } from "./renewer.js";
import { ForgottenLeases } from "./forgotten-leases.js";
import { LeaseWarnings } from "./lease-warnings.js";

/** The deadline for releasing a lock that was won while the locker was closing. */
const RELEASE_WITHIN_MS = 1_000;
/** An index slows down every acquire, so there is only one if a search would cover more leases than this. */
const MAX_SEARCHED = 1_000;

export class HeldLeases {
  readonly context: LockerContext;
  readonly renewer: Renewer<HeldLease>;
  /** The number of releases in flight. */
  #releasing = 0;
  /**
   * The number of held leases that are part of a recipe, and so have no events, logs or metrics of their own.
   */
  #quiet = 0;
  readonly #forgotten: ForgottenLeases;
  /** The leases of callbacks that were running when the locker closed. They don't keep the process alive. */
  readonly #kept = new Set<HeldLease>();
  readonly #onUnused: (() => void)[] = [];
  #byKey: Map<string, HeldLease> | undefined;

  constructor(context: LockerContext) {
    this.context = context;
    this.renewer = new Renewer(context.system, () => this.#forgotten.onTick(this.renewer.leases));
    this.#forgotten = new ForgottenLeases(context.system.refs);
    context.servers.watchRivalMemberships(() => this.#revokeOnRivalMembership());
  }

  onEnding(lease: HeldLease): void {
    if (!this.#kept.delete(lease)) this.context.system.refs?.unref();
    if (lease.reporter.isQuiet) this.#quiet--;
    if (this.#byKey?.get(lease.lock.key) === lease) this.#byKey.delete(lease.lock.key);
    if (this.#byKey?.size === 0) this.#byKey = undefined;
    this.#reportIfUnused();
  }

  onReleasing(): void {
    this.#releasing++;
  }

  onReleased(): void {
    this.#releasing--;
    this.#reportIfUnused();
  }

  /** For a callback that is running while its locker closes: the lease goes on until it is released. */
  keep(lease: HeldLease): void {
    if (this.#kept.has(lease)) return;
    this.#kept.add(lease);
    this.context.system.refs?.unref();
  }

  /** True while a lease is held, or a release is in flight. */
  get areInUse(): boolean {
    return this.renewer.leases.size > 0 || this.#releasing > 0;
  }

  /** The number of held leases, not counting the quiet ones. */
  get size(): number {
    return this.renewer.leases.size - this.#quiet;
  }

  /** This locker's lease on the key, if it has one. */
  localLease(lockKey: string): LocalLease | undefined {
    const enclosing = this.context.hooks?.enclosingLease(lockKey);
    if (enclosing !== undefined) return enclosing;

    if (this.renewer.leases.size > MAX_SEARCHED)
      this.#byKey ??= new Map([...this.renewer.leases].map((each) => [each.lock.key, each]));
    const lease =
      this.#byKey === undefined
        ? [...this.renewer.leases].find((each) => each.lock.key === lockKey)
        : this.#byKey.get(lockKey);
    return lease && { token: lease.token, isOuter: false };
  }

  /** Empty if there are too many to list. */
  heldKeys(): ReadonlySet<string> {
    return new Set(
      this.renewer.leases.size > MAX_SEARCHED ? [] : [...this.renewer.leases].map(({ lock }) => lock.key),
    );
  }

  /**
   * Turns a won attempt into a lease. Throws `CLOSED` if the locker began to close in the same tick as the
   * win.
   */
  startLease(acquired: Acquired, options: ResolvedAcquire): HeldLease {
    const { context } = this;
    const { grant } = acquired;
    if (context.drain.closingFor(options).interrupted()) {
      void releaseLock(context, grant.lock, RELEASE_WITHIN_MS);
      throw new ClosedError();
    }

    const lease = new HeldLease(context, acquired, options);
    // The holder may be waiting for nothing but the lease's signal, as a leader does.
    context.system.refs?.ref();
    this.#quiet++;
    this.#byKey?.set(lease.lock.key, lease);

    // Any of these steps may warn, and a listener may then close the locker.
    lease.renewal.start(options.keepAlive ? grant.ttlMs : 0);
    context.hooks?.onLease();
    // A rival membership may have been seen since the attempt was won.
    this.#revokeOnRivalMembership();

    return lease;
  }

  #revokeOnRivalMembership(): void {
    const { rivalMembership } = this.context.servers;
    if (rivalMembership === undefined) return;

    const outage = `${rivalMembership.backend} now refuses this client, as after a change of servers, and may have granted the lock to another (${rivalMembership.detail})`;
    for (const lease of this.renewer.leases) lease.lose("revoked", { outage });
  }

  /** Reports a call's leases as acquired. Until then they are quiet: they have no events, logs or metrics. */
  announce(leases: readonly HeldLease[], options: ResolvedAcquire, waitedMs: number): void {
    const warns = CALL_KINDS[options.callKind].heldBy !== "library";
    const warnings = warns ? new LeaseWarnings(this.context.reporter, options) : undefined;
    if (options.mayBeForgotten) this.#forgotten.watch();
    for (const lease of leases) {
      lease.reporter.warnWith(warnings);
      // If the lease is already over, no event would ever report its end.
      if (!lease.reporter.isQuiet || lease.remainingMs === 0) continue;
      this.#quiet--;
      lease.reporter.announce(waitedMs);
    }
  }

  /** The held leases, not counting the quiet ones. */
  reported(): readonly HeldLease[] {
    return [...this.renewer.leases].filter(({ reporter }) => !reporter.isQuiet);
  }

  /** True while a call has a lease, whether or not its callback has started, or a release is under way. */
  get areUsedByCalls(): boolean {
    return this.#releasing > 0 || [...this.renewer.leases].some(({ isManual }) => !isManual);
  }

  /** True if callbacks that were running when the locker closed still have their leases. */
  get areKept(): boolean {
    return this.#kept.size > 0;
  }

  /** Ends all leases but those of running callbacks. */
  close(): void {
    for (const lease of this.renewer.leases) if (!this.#kept.has(lease)) lease.lose("closed");
  }

  /** After {@link close}: resolves once no lease is left, and no release is in flight. */
  whenUnused(): Promise<void> {
    if (!this.areInUse) return Promise.resolve();
    return new Promise((resolve) => this.#onUnused.push(resolve));
  }

  #reportIfUnused(): void {
    if (this.#onUnused.length === 0 || this.areKept || this.#releasing > 0) return;
    for (const resolve of this.#onUnused.splice(0)) resolve();
  }
}
