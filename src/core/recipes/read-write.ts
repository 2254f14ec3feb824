/**
 * A read/write lock, built from a fixed number of exclusive locks called slots. A reading process takes one
 * slot, which all of its readers share. A writer takes all slots.
 */
import { LockHeldError, type LeaseLostError, type LossReason } from "../errors/errors.js";
import { optionNames } from "../errors/validate.js";
import type { HeldLease } from "../locker/hold/held-lease.js";
import { runUnder } from "../locker/hold/run-under.js";
import type { Lease } from "../locker/lease.js";
import {
  rejectUnknownLockOptions,
  resolveCallback,
  type CallbackOptions,
  type ResolvedCallback,
} from "../options/calls.js";
import { writerSuffix } from "../protocol/owner.js";
import { LEASE_PARTS, partsOf } from "../runtime/lease-parts.js";
import { acquireAll } from "./acquire-all.js";
import { Permits } from "./permits.js";
import { Readers, type Slot } from "./reader-slot.js";
import { checkName, optionsAndCallback, type RecipeContext } from "./recipe.js";
import { foundAround, runAround } from "./reentrant.js";
import { joinLeases } from "./several-keys.js";

/**
 * Options for `withRead` and `withWrite`. They default to the locker's options. The readers of one locker
 * share a lock, which has the `ttlMs` and `label` of the first.
 */
export type ReadWriteOptions = Pick<
  CallbackOptions,
  "ttlMs" | "waitMs" | "callbackTimeoutMs" | "signal" | "label"
>;

/**
 * A reader's lease. It has no token, because a later reader's token could be lower than an earlier writer's.
 */
export type ReadLease = Pick<Lease, "key" | "signal" | "remainingMs" | "assertHeld">;

/** A writer's lease. Its token is higher than those of all earlier writers, so guards can check it. */
export interface WriteLease extends ReadLease {
  readonly token: number;
}

type ReadCallback<T> = (lease: ReadLease) => T | Promise<T>;
type WriteCallback<T> = (lease: WriteLease) => T | Promise<T>;

/**
 * Admits many readers or one writer, across all hosts. It doesn't exclude a plain lock or a semaphore of the
 * same name.
 */
export interface ReadWriteLock {
  /**
   * Runs `callback` while no writer holds the lock. At most 16 processes can read at once, and any others
   * wait. Settles as {@link Locker.withLock} does. If called inside `withWrite` on the same lock, it rejects
   * with `LOCK_HELD` immediately.
   */
  withRead<T>(callback: ReadCallback<T>): Promise<T>;
  withRead<T>(options: ReadWriteOptions, callback: ReadCallback<T>): Promise<T>;
  /**
   * Runs `callback` while no other reader or writer holds the lock. This acquires and renews 16 locks. If
   * called inside `withRead` or `withWrite` on the same lock, it rejects with `LOCK_HELD` immediately,
   * because waiting would deadlock.
   */
  withWrite<T>(callback: WriteCallback<T>): Promise<T>;
  withWrite<T>(options: ReadWriteOptions, callback: WriteCallback<T>): Promise<T>;
}

/**
 * **Never change this.** A writer that takes fewer slots than other clients use wouldn't exclude their
 * readers.
 */
export const SLOTS = 16;
const KNOWN = optionNames<ReadWriteOptions>({
  ttlMs: true,
  waitMs: true,
  callbackTimeoutMs: true,
  signal: true,
  label: true,
});

/** One locker's readers, by lock name. An entry exists only while it has readers. @internal */
export type ReadersByName = Map<string, Readers>;

/** A read or write that encloses the current call. */
interface Around {
  readonly name: string;
  /** Undefined for a write. */
  readonly slot: Slot | undefined;
  isOver: boolean;
  readonly outer: Around | undefined;
}

/** Throws `INVALID_KEY`. @internal */
export function createReadWriteLock(
  context: RecipeContext,
  name: string,
  readersByName: ReadersByName,
): ReadWriteLock {
  const slots = new Permits(context, { name: checkName(name), unit: "slot", count: SLOTS });

  function resolve(options: ReadWriteOptions): ResolvedCallback {
    rejectUnknownLockOptions(options, KNOWN, "the options of a read or write");
    return resolveCallback(options, context.core.resolved);
  }

  /** The enclosing read or write of the same name, if any. */
  function around(): Around | undefined {
    let found = foundAround(readersByName) as Around | undefined;
    while (found !== undefined && (found.isOver || found.name !== name)) found = found.outer;
    return found;
  }

  async function runInside<T>(slot: Slot | undefined, callback: () => T | Promise<T>): Promise<T> {
    const outer = foundAround(readersByName) as Around | undefined;
    const call: Around = { name, slot, isOver: false, outer: outer?.isOver === true ? undefined : outer };
    try {
      return await runAround(readersByName, call, callback);
    } finally {
      call.isOver = true;
    }
  }

  return {
    async withRead<T>(first: ReadWriteOptions | ReadCallback<T>, second?: ReadCallback<T>): Promise<T> {
      const [options, callback] = optionsAndCallback("withRead", first, second);
      const resolved = resolve(options);
      const readers = readersByName.get(name) ?? new Readers(name, slots, context);
      readersByName.set(name, readers);
      readers.calls++;
      try {
        let slot!: Slot;
        const outer = around();
        await context.runCall(name, resolved, async (wait) => {
          if (outer !== undefined && outer.slot === undefined) throw blocksItself(name);
          // A nested read shares the outer read's slot. If it queued behind a writer that is waiting for the
          // outer read, all three would deadlock.
          slot = outer?.slot?.isInUse === true ? outer.slot.join() : await readers.enter(resolved, wait);
          return slot.lease;
        });
        const how = { key: name, timeoutMs: resolved.callbackTimeoutMs, release: () => slot.leave() };
        return await runUnder(slot.lease, how, (held) =>
          runInside(slot, () => callback(leaseAs(name, held))),
        );
      } finally {
        if (--readers.calls === 0) readersByName.delete(name);
      }
    },
    async withWrite<T>(first: ReadWriteOptions | WriteCallback<T>, second?: WriteCallback<T>): Promise<T> {
      const [options, callback] = optionsAndCallback("withWrite", first, second);
      const resolved = resolve(options);
      let leases: readonly HeldLease[] = [];
      const reported = await context.runCall(name, resolved, async (wait) => {
        if (around() !== undefined) throw blocksItself(name);
        const asWriter = { ...resolved, ownerSuffix: writerSuffix(resolved.ownerSuffix) };
        leases = await acquireAll(slots, asWriter, wait);
        // Every earlier writer had a lower token in each slot, so the highest of these tokens exceeds all of
        // theirs.
        const last = leases.reduce((a, b) => (a.token > b.token ? a : b));
        last.key = name;
        return last;
      });
      const all = joinLeases(leases);
      // Losing any slot loses the write lock, but events and metrics only follow the reported lease.
      all.signal.addEventListener("abort", () => {
        reported.lose((all.signal.reason as LeaseLostError).reason as LossReason);
      });
      return runUnder(all, { key: name, timeoutMs: resolved.callbackTimeoutMs }, (held) => {
        const lease = Object.assign(leaseAs(name, held), { token: reported.token });
        return runInside(undefined, () => callback(lease));
      });
    },
  };
}

function blocksItself(name: string): LockHeldError {
  const data = { key: name, votes: [], attempts: 0, waitedMs: 0, retryAfterMs: undefined };
  return new LockHeldError(data, { kind: "enclosing-call" });
}

/** The part of a lease that a callback sees, under the name that the caller used. */
function leaseAs(key: string, held: Omit<ReadLease, "key">): ReadLease {
  const lease: ReadLease = {
    key,
    get signal(): AbortSignal {
      return held.signal;
    },
    get remainingMs(): number {
      return held.remainingMs;
    },
    assertHeld: (forMs) => held.assertHeld(forMs),
  };
  return Object.defineProperty(lease, LEASE_PARTS, { value: partsOf(held) });
}
