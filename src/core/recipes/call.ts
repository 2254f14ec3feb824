/** What the recipes need of a locker. Each of them is built from its exclusive locks. */
import { LockHeldError, NoQuorumError } from "../errors/errors.js";
import type { HeldLease } from "../locker/hold/held-lease.js";
import type { LockerInternals } from "../locker/hold/internals.js";
import { acquireFailureOf } from "../locker/report/acquire-failure.js";
import { either, throwIfInterrupted, within, type Interruption } from "../locker/time/interruption.js";
import { afterListening } from "../locker/time/listening.js";
import { awaitBriefly } from "../locker/vote/release.js";
import { overloadError } from "../locker/wait/acquire-error.js";
import type { Wait } from "../locker/wait/wait.js";
import type { CallKindName } from "../options/call-kinds.js";
import type { ResolvedAcquire } from "../options/calls.js";

export interface Engine extends LockerInternals {
  /** The keys that this locker holds. Only a hint: it is empty when there are too many to list. */
  readonly heldKeys: () => ReadonlySet<string>;
  /** True if this locker holds the key. */
  readonly holds: (key: string) => boolean;
  /** Runs a call that takes any number of locks within one wait, and reports its lease or its one failure. */
  readonly runCall: <T extends HeldLease>(
    name: string,
    options: ResolvedAcquire,
    take: (call: Call) => Promise<T>,
    begun?: Wait,
  ) => Promise<T>;
}

/** One call of the user's, or one of its steps. All steps have the call's deadline (`wait/wait.ts`). */
export class Call {
  readonly engine: Engine;
  readonly name: string;
  readonly options: ResolvedAcquire;
  readonly wait: Wait;
  readonly #closing: Interruption;
  /** Shared by all steps. */
  #latest: { refusal?: LockHeldError; outage?: Error | undefined } = {};

  constructor(engine: Engine, name: string, options: ResolvedAcquire, wait: Wait) {
    this.engine = engine;
    this.name = name;
    this.options = options;
    this.wait = wait;
    this.#closing = engine.core.drain.closingFor(options);
  }

  /** A step with other options, or another wait. */
  with(changes: Partial<ResolvedAcquire>, wait: Wait = this.wait): Call {
    const step = new Call(this.engine, this.name, { ...this.options, ...changes }, wait);
    step.#latest = this.#latest;
    return step;
  }

  /** A step that waits this long for a holder. */
  waiting(limitMs: number): Call {
    return this.with({}, this.wait.forStep(limitMs));
  }

  get isWaiting(): boolean {
    return this.wait.leftMs() > 0;
  }

  get interruption(): Interruption {
    return either(this.#closing, this.options.signal);
  }

  throwIfInterrupted(key: string = this.name): void {
    throwIfInterrupted(this.#closing, key, this.options.signal);
  }

  /** Acquires one lock. Rejects as `Locker.acquire` does. `callKind` only applies until the grant. */
  async take(key: string, callKind: CallKindName = this.options.callKind): Promise<HeldLease> {
    const { win, hold } = this.engine;
    try {
      return hold(await win(key, { ...this.options, callKind }, this.wait), this.options);
    } catch (error) {
      if (error instanceof LockHeldError) this.#latest.refusal = error;
      else this.#latest.outage = acquireFailureOf(error)?.error;
      throw error instanceof NoQuorumError && this.wait.deadlineInMs() === 0 ? this.#outOfTime() : error;
    }
  }

  /** For how long this locker leaves the key to other hosts. A try doesn't wait, so it would take it back. */
  pauseMs(key: string): number {
    return this.engine.core.fairnessPause.pauseLeftMs(key, this.wait.ofCall.leftMs());
  }

  /** Resolves to undefined at the end of the wait, or after an interruption. */
  whileWaiting<T>(step: Promise<T>): Promise<T | undefined> {
    return within(this.engine.core.system, () => this.wait.leftMs(), this.interruption, step);
  }

  /** Rejects if the call is interrupted, or its deadline comes first. */
  async inTime<T extends object>(step: Promise<T>): Promise<T> {
    const leftMs = afterListening(() => this.wait.deadlineInMs());
    const result = await within(this.engine.core.system, leftMs, this.interruption, step);
    this.throwIfInterrupted();
    if (result === undefined) throw this.#outOfTime();
    return result;
  }

  /** Rejects if the time is up and the servers are silent. Each further step would get a grace of its own. */
  checkTime(): void {
    this.throwIfInterrupted();
    if (this.wait.timeLeftMs() === 0 && this.#areServersSilent()) throw this.#outOfTime();
  }

  /**
   * Waits for the call's own releases, or its next request could find a key held by itself. It spends none of
   * its grace on silent servers.
   */
  awaitReleases(releases: Promise<unknown>): Promise<unknown> {
    const [{ system, closing }, { ofCall }] = [this.engine.core, this.wait];
    const leftMs = (): number =>
      ofCall.timeLeftMs() || (this.#areServersSilent() ? 0 : ofCall.deadlineInMs());
    return within(system, leftMs, either(closing, this.options.signal), releases);
  }

  /**
   * Rejects with `error` once the releases are done. The thread may go to sleep afterwards, as in a
   * serverless function, and a release that hadn't left would block its key until it expired. Only a refusal
   * shows that the backends are answering, so an abort or an outage waits only briefly.
   */
  async failAfter(releases: Promise<unknown>, error: unknown): Promise<never> {
    const { core } = this.engine;
    if (error instanceof LockHeldError) await this.awaitReleases(releases);
    if (this.wait.ofCall.deadlineInMs() > 0) await awaitBriefly(core, this.options.ttlMs, releases);
    else core.system.eventLoop?.sendNow();
    throw error;
  }

  /** The latest refusal stands, unless its servers have since fallen silent. */
  #outOfTime(): Error {
    const [{ refusal, outage }, { ofCall }] = [this.#latest, this.wait];
    if (refusal !== undefined && !this.#areServersSilent()) return refusal;
    const tries = { key: this.name, attempts: ofCall.lostAttempts, waitedMs: ofCall.waitedMs() };
    return outage ?? overloadError(this.engine.core, tries);
  }

  /** True if every quorum has a backend that is failing, or whose reply is overdue. */
  #areServersSilent(): boolean {
    return !this.engine.core.servers.isQuorumAnswering();
  }
}

/** True for `LOCK_HELD`, `NO_QUORUM` and `QUARANTINED`. */
export function mayPass(error: unknown): boolean {
  return acquireFailureOf(error) !== undefined;
}
