/**
 * One call of a function under a lease. Every kind of lock calls its function through this class.
 *
 * The function gets a signal of its own, because its lease may be shared with other readers or an enclosing
 * call. Suppose two reentrant calls take turns, and one branch of the first call's `Promise.all` throws. The
 * other branch has to stop before the second call starts, although the lease goes on.
 */
import { currentContext } from "../../runtime/async-context.js";
import { reportsCompletedWork, TimeoutError, LeaseLostError } from "../../errors/errors.js";
import type { ReturnedCallback } from "../../errors/messages.js";
import { formatKey, formatMs } from "../../errors/format.js";
import { markAsThrownAfterLoss } from "../../errors/lock-lost.js";
import { fakeableTimersOf } from "../time/system.js";
import { createCallbackController } from "../time/interruption.js";
import type { HeldLease } from "./held-lease.js";
import { lossOf } from "./lease-errors.js";
import { ReturnedWork } from "./returned-work.js";

/** A lease on one key or on several. */
export type CallbackLease = Pick<
  HeldLease,
  "context" | "leases" | "remainingMs" | "abortOnLoss" | "assertHeld" | "release"
>;

/** It makes the application's view of the lease, with the scope's signal, and calls the application. */
export type ScopedCallback<T> = (scope: CallbackScope) => T | Promise<T>;

export interface ScopeOptions {
  /** The lock's name in errors and warnings. */
  readonly key: string;
  readonly timeoutMs?: number | undefined;
  /** True for a leader's function, which is meant to run until its locker closes. */
  readonly runsUntilClosed?: boolean | undefined;
  /** Runs the callback, and the wait for the work that it returns, in an async context of its own. */
  readonly around?: (<T>(work: () => Promise<T>) => Promise<T>) | undefined;
}

export class CallbackScope {
  /** True if the callback, or the work that it returned, failed before its signal had aborted. */
  hasFailedUnasked = false;
  readonly #lease: CallbackLease;
  readonly #options: ScopeOptions;
  readonly #asyncContext = currentContext();
  /**
   * Created on first use. Most callbacks never read their signal, which costs about as much as a lock in
   * memory.
   */
  #controller: AbortController | undefined;
  #stopFollowingLease: (() => void) | undefined;
  /** Set if the locker was closed while the callback ran. */
  #closedError: LeaseLostError | undefined;
  #timeout: TimeoutError | undefined;
  #hasSettled = false;

  constructor(lease: CallbackLease, options: ScopeOptions) {
    this.#lease = lease;
    this.#options = options;
  }

  /**
   * Calls `callback`, and settles only after the callback and the promises in its result have. A callback
   * that exceeds the timeout has failed even if it then returns, because it may have stopped halfway.
   */
  async run<T>(callback: ScopedCallback<T>): Promise<T> {
    const { context } = this.#lease;
    const { around } = this.#options;
    const cancelTimeout = this.#startTimeout();
    const stopListening = context.closing.listen(() => this.#onClosing());
    const work = (): Promise<T> => this.callUnderLock(callback);

    let result: T;
    try {
      result = await context.drain.runCallback(around === undefined ? work : () => around(work));
    } catch (error) {
      this.#onFailure();
      const reported = this.#errorToReport(error);
      if (this.loss() !== undefined) markAsThrownAfterLoss(reported);
      throw reported;
    } finally {
      cancelTimeout?.();
      stopListening();
      this.#hasSettled = true;
      this.#stopFollowingLease?.();
    }

    if (this.#timeout !== undefined) throw this.#timeoutError(this.#timeout, { callback: { result } });
    return result;
  }

  /** Only for `run`. It isn't private, because {@link isInsideCallback} looks for its name. */
  async callUnderLock<T>(callback: ScopedCallback<T>): Promise<T> {
    const result = await callback(this);
    const work = ReturnedWork.in(result);
    if (work !== undefined) await work.finish(this.#options.key, () => this.#onFailure());
    return result;
  }

  /** Undefined unless the lease was lost or its locker was closed. The callback's own release is no loss. */
  loss(): LeaseLostError | undefined {
    const loss = this.#closedError ?? lossOf(this.#lease);
    return loss?.reason === "released" ? undefined : loss;
  }

  #errorToReport(thrown: unknown): unknown {
    // Suppose an inner call with the same timeout has committed a deposit, and says so. Our own TIMEOUT
    // would invite a retry.
    if (this.#timeout === undefined || reportsCompletedWork(thrown)) return thrown;
    // After a timeout, Node's own APIs reject with a generic AbortError, which must not replace the real
    // reason.
    return this.#timeoutError(this.#timeout, { cause: thrown });
  }

  #onFailure(): void {
    this.hasFailedUnasked ||= !this.signal.aborted;
    this.abort(new DOMException("the callback has failed, so the rest of its work must stop", "AbortError"));
  }

  /**
   * As after a timeout, the callback is asked to stop, and keeps its lock until it has. If the lock were left
   * to expire, another host would start beside a callback that takes longer than its TTL to stop.
   */
  #onClosing(): void {
    const { context, leases } = this.#lease;
    const held = leases.filter(({ remainingMs }) => remainingMs > 0);
    if (held[0] === undefined) return;
    for (const lease of held) context.heldLeases.keep(lease);
    this.#closedError = new LeaseLostError(held[0], "closed");
    const isCutOff = !this.signal.aborted && this.#options.runsUntilClosed !== true;
    this.abort(this.#closedError);
    if (isCutOff) this.#warnOfCutOff();
  }

  /**
   * The process usually exits next, before the call has rejected. If the job has a minimum hold, every other
   * host skips it, so this is the only sign that it hasn't finished.
   */
  #warnOfCutOff(): void {
    const { key } = this.#options;
    const message =
      `the callback of ${formatKey(key)} was still running when its locker closed, and has been asked to stop. ` +
      "Check whether its work is complete, and give close() a longer drainMs";
    this.#lease.context.reporter.warn({ code: "CALLBACK_CUT_OFF", message, key });
  }

  /**
   * Aborts when the lease is lost or its locker is closed, or when the callback fails or times out. A success
   * leaves it alone.
   */
  get signal(): AbortSignal {
    return this.#ensureController().signal;
  }

  /** Code that checks its lease instead of its signal must also stop when the locker closes. */
  assertHeld(forMs?: number): void {
    this.#lease.assertHeld(forMs);
    if (this.#closedError !== undefined) throw this.#closedError;
  }

  /** Only the first reason counts. */
  abort(reason?: unknown): void {
    this.#ensureController().abort(reason);
  }

  #ensureController(): AbortController {
    if (this.#controller === undefined) {
      this.#controller = createCallbackController(this.#asyncContext);
      this.#stopFollowingLease = this.#lease.abortOnLoss(this.#controller);
      // A shared lease may outlive millions of callbacks, and must not retain their signals.
      if (this.#hasSettled) this.#stopFollowingLease();
    }
    return this.#controller;
  }

  #timeoutError(
    timeout: TimeoutError,
    end: { readonly cause: unknown } | { readonly callback: ReturnedCallback },
  ): TimeoutError {
    return new TimeoutError(timeout, { ...end, hasLeaseEnded: this.#lease.remainingMs === 0 });
  }

  /** Returns a function that cancels the timeout. */
  #startTimeout(): (() => void) | undefined {
    const { key, timeoutMs } = this.#options;
    if (timeoutMs === undefined) return undefined;

    const { system, reporter } = this.#lease.context;
    const timers = fakeableTimersOf(system);
    const timer = timers.startTimer("watch", timeoutMs, () => {
      const what = `timed out after ${formatMs(timeoutMs)}`;
      this.#timeout = new TimeoutError({ key, timeoutMs }, { what });
      // If the callback hangs and ignores its signal, its call never rejects, and this is the only sign of
      // trouble.
      const message = `the callback of ${formatKey(key)} ${what}, and has been asked to stop; its call waits until it does`;
      reporter.warn({ code: "LONG_HOLD", message, key });
      this.abort(this.#timeout);
    });
    return () => timers.cancelTimer(timer);
  }
}

/**
 * True if a callback under some lock has called the current code, or is awaiting it. This reads the async
 * stack trace, so it is slow, and misses code that runs in a `then` or a timer.
 */
export function isInsideCallback(): boolean {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = Infinity;
  const { stack } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return String(stack).includes("callUnderLock" satisfies keyof CallbackScope);
}
