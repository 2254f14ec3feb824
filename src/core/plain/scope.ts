/**
 * The calls that enclose the current one, found through `AsyncLocalStorage`. A reentrant call borrows their
 * leases, and a call that would wait for one of them fails at once.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { LockHeldError } from "../errors/errors.js";
import { formatKey } from "../errors/format.js";
import {
  awaitRetry,
  either,
  isInsideCallback,
  LocalQueue,
  throwIfInterrupted,
  type Call,
  type Engine,
  type HeldLease,
  type RunUnderOptions,
  type ScopeOptions,
} from "../locker/engine.js";
import type { ResolvedCallback } from "../options/calls.js";
import { acquireKeys } from "./acquire-keys.js";

/** The innermost comes first. All lockers share it, because each storage slows down every promise. */
const around = new AsyncLocalStorage<readonly Scope[]>();

/** A write lends its plain lock, as a reentrant call does. */
type Kind = "plain" | "reentrant" | "read" | "write";

/** The leases of one call, which inner calls may share. The last user to leave gives them back. */
export class Scope {
  readonly #engine: Engine;
  readonly kind: Kind;
  /** Its own leases and those that it borrows, by the names that its caller used. */
  readonly leases: Map<string, HeldLease> = new Map();
  /** A timer that the callback has started inherits the scope, and may outlive it. */
  isRunning = false;
  readonly #cleanups: (() => unknown)[] = [];
  #users = 1;
  /** Inner calls that borrow the same key take turns, or `Promise.all` would run them without exclusion. */
  #borrowers: LocalQueue | undefined;

  constructor(engine: Engine, kind: Kind) {
    this.#engine = engine;
    this.kind = kind;
  }

  /** The innermost enclosing scope of this locker that matches. */
  static find(engine: Engine, matches: (scope: Scope) => boolean): Scope | undefined {
    return around.getStore()?.find((scope) => scope.#engine === engine && matches(scope));
  }

  /** True while this scope has a valid lease on the key. */
  has(key: string): boolean {
    return this.#users > 0 && (this.leases.get(key)?.remainingMs ?? 0) > 0;
  }

  leaseOf(key: string): HeldLease {
    return this.leases.get(key) as HeldLease;
  }

  /** Makes the lease this scope's own, to share and to release. */
  adopt(lease: HeldLease, key: string = lease.key): this {
    this.leases.set(key, lease);
    this.#cleanups.push(() => lease.release());
    return this;
  }

  /** Keeps the lender's lease until this scope ends. */
  share(lender: Scope, key: string): void {
    lender.#users++;
    this.leases.set(key, lender.leaseOf(key));
    this.#cleanups.push(() => lender.leave());
  }

  leave(): Promise<unknown> {
    return Promise.all(--this.#users === 0 ? this.#cleanups.map((cleanup) => cleanup()) : []);
  }

  /** For `runUnder`. */
  optionsFor(key: string, { callbackTimeoutMs }: ResolvedCallback): RunUnderOptions {
    return {
      key,
      timeoutMs: callbackTimeoutMs,
      release: () => this.leave(),
      around: (work) => this.run(work),
    };
  }

  /** Runs the callback so that the calls inside of it find this scope. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    // A timer that reschedules itself would otherwise leak the scopes of finished calls.
    const living = (around.getStore() ?? []).filter((each) =>
      lends(each) ? each.#users > 0 : each.isRunning,
    );
    this.isRunning = true;
    const result = await around.run([this, ...living], work).finally(() => (this.isRunning = false));

    // An event listener inherits the callback's async context, so it borrows the lease and runs beside the
    // callback. Both have the same token, so no guard notices. A callback that throws gets no warning, since
    // `Promise.all` rejects before its other calls end.
    const [key] = this.#borrowers?.keys.keys() ?? [];
    if (key === undefined) return result;
    const message =
      `the callback of ${formatKey(key)} returned before a reentrant call that shares its lock, so the two did not exclude ` +
      "each other. Await that call, or remove its reentrant option so that it waits for the lock";
    this.#engine.reporter.warnOnce({ code: "UNAWAITED_WORK", message, key });
    return result;
  }

  /**
   * Borrows the keys that enclosing calls hold, and acquires the rest. Rejects as `Locker.acquire` does, and
   * has then left.
   */
  async enter(call: Call, keys: readonly string[]): Promise<this> {
    // A fixed order keeps borrowers from deadlocking.
    const lenders = new Map([...keys].sort().map((key) => [key, lenderOf(this.#engine, key)]));
    // This must happen before the first `await`, during which a lender could finish and release its lock.
    for (const [key, lender] of lenders) if (lender !== undefined) this.share(lender, key);
    try {
      for (const [key, lender] of lenders)
        if (lender !== undefined) await this.#awaitTurn(lender, call.forLock(key));
      const rest = keys.filter((key) => !this.has(key));
      if (rest.length > 0)
        for (const lease of await acquireKeys(this.#engine, rest, call.options, call.whole))
          this.adopt(lease);
      // A borrowed lease may have been lost during that wait.
      for (const lease of this.leases.values()) lease.assertHeld();
      return this;
    } catch (error) {
      void this.leave();
      throw error;
    }
  }

  async #awaitTurn(lender: Scope, call: Call): Promise<void> {
    const { engine, key, options, wait } = call;
    const place = (lender.#borrowers ??= new LocalQueue(engine.system)).enter(key);
    this.#cleanups.push(() => place.leave());
    let hasTurn = await place.turn(call.waitLeftMs(), either(engine.closing, options.signal));
    while (!hasTurn && this.has(key) && (await awaitRetry(call))) hasTurn = place.isFirst();
    // Suppose the lease was lost, and the sibling is waiting for the key too. Nobody may have it then, so
    // only the servers can tell. `LOCK_HELD` would make a try skip work that nobody does.
    if (hasTurn || !this.has(key)) return;

    throwIfInterrupted(engine.closing, key, options.signal);
    const data = { key, attempts: 0, waitedMs: wait.waitedMs(), votes: [] };
    engine.reporter.emit("acquireFailed", () => ({ reason: "held", ...data }));
    throw new LockHeldError(data, { kind: "sibling-call" });
  }
}

function lends({ kind }: Scope): boolean {
  return kind === "reentrant" || kind === "write";
}

/** The innermost enclosing call that can lend the key. */
export function lenderOf(engine: Engine, key: string): Scope | undefined {
  return Scope.find(engine, (scope) => lends(scope) && scope.has(key));
}

/** The innermost call of this kind on the name whose callback encloses the current code. */
export function enclosing(engine: Engine, kind: Kind, name: string): Scope | undefined {
  return Scope.find(engine, (scope) => scope.kind === kind && scope.isRunning && scope.leases.has(name));
}

export function blocksItself(
  key: string,
  kind: "enclosing-call" | "enclosing-exclusive-call",
): LockHeldError {
  return new LockHeldError({ key, attempts: 0 }, { kind });
}

/** Throws `LOCK_HELD` if the current call is inside the write lock of any of these keys. */
export function rejectInsideWriter(engine: Engine, keys: readonly string[]): void {
  const name = keys.find((key) => enclosing(engine, "write", key) !== undefined);
  if (name !== undefined) throw blocksItself(name, "enclosing-exclusive-call");
}

/** Following plain locks slows down every promise, so a locker only starts with its first read/write lock. */
export const followsPlainLocks: WeakSet<Engine> = new WeakSet();
/** The keys of the last callback that began before that. */
const unfollowedBy = new WeakMap<Engine, readonly string[]>();

/**
 * For the callback of a plain lock or a leader. It lets a writer inside see that it would wait for its own
 * caller ({@link isInsidePlain}). It lends nothing to a reentrant call.
 */
export function aroundPlain(engine: Engine, leases: readonly HeldLease[]): ScopeOptions["around"] {
  const follows = followsPlainLocks.has(engine);
  unfollowedBy.set(
    engine,
    follows
      ? (unfollowedBy.get(engine) ?? []).filter((key) => engine.hasLease(key))
      : leases.map(({ key }) => key),
  );
  if (!follows) return undefined;
  const scope = new Scope(engine, "plain");
  for (const lease of leases) scope.leases.set(lease.key, lease);
  return (work) => scope.run(work);
}

/** True if the current call is inside a callback that holds the plain lock of this name. */
export function isInsidePlain(engine: Engine, name: string): boolean {
  if (enclosing(engine, "plain", name)?.has(name) === true) return true;
  // As in `withLock(name, () => locker.readWriteLock(name).withWrite(…))`, the first time that it runs. The
  // stack doesn't tell whose callback we are in, so a writer that may be in another key's just waits.
  const unfollowed = unfollowedBy.get(engine) ?? [];
  if (!unfollowed.includes(name) || Scope.find(engine, () => true) !== undefined) return false;
  const held = [...engine.heldKeys()];
  return held.includes(name) && held.every((key) => unfollowed.includes(key)) && isInsideCallback();
}
