/**
 * Knows which calls enclose the current one, so that a call that would wait for its own caller fails at once.
 * A write lock excludes the readers, the other writers and the plain lock of its name.
 *
 * This takes `AsyncLocalStorage`, which slows down every promise in the process. So a locker only follows its
 * plain locks once it has a read/write lock.
 */
import { LockHeldError } from "../errors/errors.js";
import { isInsideCallback, type ScopeOptions } from "../locker/hold/callback-scope.js";
import type { Lease } from "../locker/lease.js";
import { isRecordKey } from "../protocol/job-state.js";
import { foundAround, runAround } from "./around.js";
import type { Slot } from "./slot.js";

export type EnclosingCall =
  | { readonly kind: "read"; readonly keys: readonly string[]; readonly slot: Slot }
  | { readonly kind: "write"; readonly keys: readonly string[] }
  | { readonly kind: "plain"; readonly keys: readonly string[]; readonly lease: Pick<Lease, "remainingMs"> };

interface Frame {
  readonly call: EnclosingCall;
  readonly outer: Frame | undefined;
  /** A timer that the callback has started inherits its frame, and may outlive it. */
  isOver: boolean;
}

export class Nesting {
  readonly #heldKeys: () => ReadonlySet<string>;
  /** The keys whose callbacks may have begun before we followed plain locks. Undefined until we do. */
  #unfollowed: Set<string> | undefined;
  /** The keys of the last such callback. */
  #lastUnfollowed: readonly string[] = [];

  constructor(heldKeys: () => ReadonlySet<string>) {
    this.#heldKeys = heldKeys;
  }

  followPlainLocks(): void {
    this.#unfollowed ??= new Set([...this.#heldKeys()].filter((key) => !isRecordKey(key)));
  }

  /** For the callback of a plain lock or a leader. */
  aroundPlain(keys: readonly string[], lease: Pick<Lease, "remainingMs">): ScopeOptions["around"] {
    if (this.#unfollowed === undefined) this.#lastUnfollowed = keys;
    return this.#unfollowed && ((work) => this.run({ kind: "plain", keys, lease }, work));
  }

  /** Runs `work` so that the calls inside of it find `call`. */
  async run<T>(call: EnclosingCall, work: () => Promise<T>): Promise<T> {
    for (const key of call.kind === "read" ? [] : call.keys) this.#unfollowed?.delete(key);
    const outer = this.#innermost();
    const frame: Frame = { call, outer: outer?.isOver === true ? undefined : outer, isOver: false };
    try {
      return await runAround(this, frame, work);
    } finally {
      frame.isOver = true;
    }
  }

  /** The enclosing read or write of this name, if any. */
  readOrWriteOf(name: string): EnclosingCall | undefined {
    return this.#find((call) => call.kind !== "plain" && call.keys.includes(name));
  }

  /** Throws `LOCK_HELD` if the current call is inside the write lock of any of these keys. */
  rejectInsideWriter(keys: readonly string[]): void {
    if (this.#unfollowed === undefined) return;
    const [name] =
      this.#find((call) => call.kind === "write" && keys.includes(call.keys[0] ?? ""))?.keys ?? [];
    if (name !== undefined) throw blocksItself(name, "enclosing-exclusive-call");
  }

  /** True if the current call is inside a callback that holds the plain lock of this name. */
  isInsidePlain(name: string): boolean {
    const holdsName = (call: EnclosingCall): boolean =>
      call.kind === "plain" && call.keys.includes(name) && call.lease.remainingMs > 0;
    if (this.#find(holdsName) !== undefined) return true;

    // As in `withLock(name, () => locker.readWriteLock(name).withWrite(…))`, the first time that it runs. The
    // stack doesn't tell whose callback we are in, so a writer that may be in another key's just waits.
    const unfollowed = this.#unfollowed;
    if (unfollowed?.has(name) !== true || this.#innermost() !== undefined) return false;
    const held = [...this.#heldKeys()].filter((key) => unfollowed.has(key));
    return (
      held.includes(name) && held.every((key) => this.#lastUnfollowed.includes(key)) && isInsideCallback()
    );
  }

  #find(matches: (call: EnclosingCall) => boolean): EnclosingCall | undefined {
    let frame = this.#innermost();
    while (frame !== undefined && (frame.isOver || !matches(frame.call))) frame = frame.outer;
    return frame?.call;
  }

  #innermost(): Frame | undefined {
    return foundAround(this) as Frame | undefined;
  }
}

export function blocksItself(
  key: string,
  kind: "enclosing-call" | "enclosing-exclusive-call",
): LockHeldError {
  return new LockHeldError({ key, attempts: 0 }, { kind });
}
