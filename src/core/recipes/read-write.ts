/**
 * A read/write lock, built from a fixed number of exclusive locks called slots. A reading process takes one
 * slot, which all of its readers share. A writer takes all slots, and the plain lock of the same name.
 */
import {
  InvalidOptionError,
  type LeaseLostError,
  type LockHeldError,
  type LossReason,
} from "../errors/errors.js";
import { optionNames } from "../errors/validate.js";
import type { HeldLease } from "../locker/hold/held-lease.js";
import { runUnder, type RunUnderOptions } from "../locker/hold/run-under.js";
import type { Lease } from "../locker/lease.js";
import type { Wait } from "../locker/wait/wait.js";
import {
  rejectUnknownLockOptions,
  resolveCallback,
  withoutWait,
  type CallbackOptions,
  type ResolvedCallback,
} from "../options/calls.js";
import { LEASE_PARTS, partsOf } from "../runtime/lease-parts.js";
import { blocksItself } from "./nesting.js";
import { Permits } from "./permits.js";
import { Readers } from "./reader-slot.js";
import { checkName, optionsAndCallback, skipIfHeld, type RecipeContext, type Tried } from "./recipe.js";
import { enterCall, heldAround, ReentrantCall } from "./reentrant.js";
import { joinLeases } from "./several-keys.js";
import type { Slot } from "./slot.js";
import { acquireAsWriter } from "./writer.js";

/**
 * Options for `withRead` and `withWrite`. They default to the locker's options. The readers of one locker
 * share a lock, which has the `ttlMs` and `label` of the first.
 */
export type ReadWriteOptions = Pick<
  CallbackOptions,
  "ttlMs" | "waitMs" | "retry" | "callbackTimeoutMs" | "signal" | "label"
>;

/** Options for `withWrite`. */
export interface WriteOptions extends ReadWriteOptions {
  /**
   * Borrows the lease of an enclosing `withLock` of the same name, which must have set this option too. The
   * writer then has that lease's token. Default false: such a call rejects with `LOCK_HELD` immediately.
   */
  readonly reentrant?: boolean | undefined;
}

/**
 * A reader's lease. It has no token, because a later reader's token could be lower than an earlier writer's.
 */
export type ReadLease = Pick<Lease, "key" | "signal" | "remainingMs" | "assertHeld">;

/**
 * A writer's lease. Its token is higher than those of all earlier writers and plain holders of its name, so
 * guards can check it.
 */
export interface WriteLease extends ReadLease {
  readonly token: number;
}

type ResolvedWrite = ResolvedCallback & { readonly reentrant: boolean };
type ReadCallback<T> = (lease: ReadLease) => T | Promise<T>;
type WriteCallback<T> = (lease: WriteLease) => T | Promise<T>;

/**
 * Admits many readers or one writer, across all hosts. A writer also holds the plain lock of the same
 * name, so it excludes `withLock`, `acquire`, a leader and `quorum-lock run`. Readers don't exclude those.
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
   * Like `withRead`, but resolves to undefined without running `callback` if a writer holds the lock or is
   * waiting for its readers, or if 16 other processes are reading. Otherwise it resolves to `{ result }`. It
   * rejects in an outage, as {@link Locker.tryWithLock} does, and inside `withWrite` on the same lock.
   *
   * @example
   * ```ts
   * import type { ReadWriteLock } from "quorum-lock";
   *
   * export async function search(index: ReadWriteLock, query: () => Promise<string[]>) {
   *   const ran = await index.tryWithRead(query);
   *   return ran ? ran.result : "the index is being rebuilt";
   * }
   * ```
   */
  tryWithRead<T>(callback: ReadCallback<T>): Promise<{ readonly result: T } | undefined>;
  tryWithRead<T>(
    options: Omit<ReadWriteOptions, "waitMs">,
    callback: ReadCallback<T>,
  ): Promise<{ readonly result: T } | undefined>;
  /**
   * Runs `callback` while no reader, other writer or plain holder has the lock. This acquires and renews 17
   * locks. If called inside `withRead`, `withWrite` or `withLock` on the same name, it rejects with
   * `LOCK_HELD` immediately, because waiting would deadlock. So does a call for the plain lock inside
   * `callback`, unless it is a `withLock` with `reentrant: true`.
   */
  withWrite<T>(callback: WriteCallback<T>): Promise<T>;
  withWrite<T>(options: WriteOptions, callback: WriteCallback<T>): Promise<T>;
  /**
   * Like `withWrite`, but resolves to undefined without running `callback` if a reader, another writer or a
   * plain holder has the lock. Otherwise it resolves to `{ result }`. It rejects in an outage, as
   * {@link Locker.tryWithLock} does, and inside a call with which `withWrite` would deadlock.
   *
   * @example
   * ```ts
   * import type { ReadWriteLock } from "quorum-lock";
   *
   * export async function compactIfIdle(index: ReadWriteLock, compact: () => Promise<void>) {
   *   if (!(await index.tryWithWrite(compact))) console.log("the index is in use");
   * }
   * ```
   */
  tryWithWrite<T>(callback: WriteCallback<T>): Promise<{ readonly result: T } | undefined>;
  tryWithWrite<T>(
    options: Omit<WriteOptions, "waitMs">,
    callback: WriteCallback<T>,
  ): Promise<{ readonly result: T } | undefined>;
}

/**
 * **Never change this.** A writer that takes fewer slots than other clients use wouldn't exclude their
 * readers.
 */
export const SLOTS = 16;
const NAMES = {
  ttlMs: true,
  waitMs: true,
  retry: true,
  callbackTimeoutMs: true,
  signal: true,
  label: true,
} as const;
const KNOWN = optionNames<ReadWriteOptions>(NAMES);
const KNOWN_TO_WRITE = optionNames<WriteOptions>({ ...NAMES, reentrant: true });

/** One locker's readers, by lock name. An entry exists only while it has readers. @internal */
export type ReadersByName = Map<string, Readers>;

/** Throws `INVALID_KEY`. @internal */
export function createReadWriteLock(
  context: RecipeContext,
  name: string,
  readersByName: ReadersByName,
): ReadWriteLock {
  const slots = new Permits(context, { name: checkName(name), unit: "slot", count: SLOTS });
  context.nesting.followPlainLocks();

  function resolve(options: ReadWriteOptions): ResolvedCallback {
    rejectUnknownLockOptions(options, KNOWN, "the options of a read or write");
    return resolveCallback(options, context.core.resolved);
  }

  function resolveWrite(options: WriteOptions): ResolvedWrite {
    rejectUnknownLockOptions(options, KNOWN_TO_WRITE, "the options of a read or write");
    const { reentrant = false, ...rest } = options;
    if (typeof reentrant !== "boolean") throw new InvalidOptionError("reentrant", "true or false", reentrant);
    return { ...resolve(rest), reentrant };
  }

  async function withRead<T>(options: ResolvedCallback, callback: ReadCallback<T>): Promise<T> {
    const readers = readersByName.get(name) ?? new Readers(slots);
    readersByName.set(name, readers);
    readers.calls++;
    try {
      return await read(slots, readers, options, callback);
    } finally {
      if (--readers.calls === 0) readersByName.delete(name);
    }
  }

  return {
    async withRead<T>(first: ReadWriteOptions | ReadCallback<T>, second?: ReadCallback<T>): Promise<T> {
      const [options, callback] = optionsAndCallback("withRead", first, second);
      return withRead(resolve(options), callback);
    },
    async tryWithRead<T>(
      first: ReadWriteOptions | ReadCallback<T>,
      second?: ReadCallback<T>,
    ): Promise<Tried<T>> {
      const [options, callback] = optionsAndCallback("tryWithRead", first, second);
      const resolved = withoutWait(resolve(options), options, "tryWithRead does not wait, so use withRead");
      // A try that blocks itself fails, because it would be skipped every time.
      const deadlock = readerDeadlock(slots);
      if (deadlock !== undefined) throw deadlock;
      return skipIfHeld(callback, (start) => withRead(resolved, start));
    },
    async withWrite<T>(first: WriteOptions | WriteCallback<T>, second?: WriteCallback<T>): Promise<T> {
      const [options, callback] = optionsAndCallback<WriteOptions, WriteCallback<T>>(
        "withWrite",
        first,
        second,
      );
      return write(slots, resolveWrite(options), callback);
    },
    async tryWithWrite<T>(
      first: WriteOptions | WriteCallback<T>,
      second?: WriteCallback<T>,
    ): Promise<Tried<T>> {
      const [options, callback] = optionsAndCallback<WriteOptions, WriteCallback<T>>(
        "tryWithWrite",
        first,
        second,
      );
      const resolved = withoutWait(
        resolveWrite(options),
        options,
        "tryWithWrite does not wait, so use withWrite",
      );
      const deadlock = writerDeadlock(slots, resolved);
      if (deadlock !== undefined) throw deadlock;
      return skipIfHeld(callback, (start) => write(slots, resolved, start));
    },
  };
}

function readerDeadlock({ context, name }: Permits): LockHeldError | undefined {
  return context.nesting.readOrWriteOf(name)?.kind === "write"
    ? blocksItself(name, "enclosing-call")
    : undefined;
}

/** The error of a writer that would wait for a call that encloses it. */
function writerDeadlock({ context, name }: Permits, { reentrant }: ResolvedWrite): LockHeldError | undefined {
  if (context.nesting.readOrWriteOf(name) !== undefined) return blocksItself(name, "enclosing-call");
  const isBlocked =
    heldAround(context, name) === undefined ? context.nesting.isInsidePlain(name) : !reentrant;
  return isBlocked ? blocksItself(name, "enclosing-exclusive-call") : undefined;
}

async function read<T>(
  slots: Permits,
  readers: Readers,
  options: ResolvedCallback,
  callback: ReadCallback<T>,
): Promise<T> {
  const { context, name } = slots;
  let slot!: Slot;
  const outer = context.nesting.readOrWriteOf(name);
  await context.runCall(name, options, async (wait) => {
    const deadlock = readerDeadlock(slots);
    if (deadlock !== undefined) throw deadlock;
    // A nested read shares the outer read's slot. If it queued behind a writer that is waiting for the outer
    // read, all three would deadlock.
    const mayShare = outer?.kind === "read" && outer.slot.isInUse;
    slot = mayShare ? outer.slot.join() : await slots.underOwnName(wait, readers.enter(options, wait));
    return slot.lease;
  });

  const how: RunUnderOptions = {
    key: name,
    timeoutMs: options.callbackTimeoutMs,
    release: () => slot.leave(),
    around: (work) => context.nesting.run({ kind: "read", keys: [name], slot }, work),
  };
  return runUnder(slot.lease, how, (held) => callback(leaseAs(name, held)));
}

async function write<T>(slots: Permits, options: ResolvedWrite, callback: WriteCallback<T>): Promise<T> {
  const { context, name } = slots;
  const { call, leases } = await enterAsWriter(slots, options);
  const plain = call.leaseOf(name);
  const slotLeases = leases.filter((lease) => lease !== plain);
  const all = joinLeases([plain, ...slotLeases]);

  // Losing any lock loses the write lock, but events and metrics only follow the reported lease.
  const [reported] = leases;
  joinLeases(slotLeases).signal.addEventListener("abort", ({ target }) => {
    reported?.lose(((target as AbortSignal).reason as LeaseLostError).reason as LossReason);
  });

  const how: RunUnderOptions = {
    key: name,
    timeoutMs: options.callbackTimeoutMs,
    release: () => Promise.all([...slotLeases.map((lease) => lease.releaseInBatch()), call.leave()]),
    around: (work) => call.run(() => context.nesting.run({ kind: "write", keys: [name] }, work)),
  };
  return runUnder(all, how, (held) => callback(Object.assign(leaseAs(name, held), { token: plain.token })));
}

/**
 * `call` has the plain lock, and lends it to reentrant calls. `leases` are those that the writer has acquired
 * itself, beginning with the one that events and metrics follow.
 */
async function enterAsWriter(
  slots: Permits,
  options: ResolvedWrite,
): Promise<{ readonly call: ReentrantCall; readonly leases: readonly HeldLease[] }> {
  const { context, name } = slots;
  const deadlock = writerDeadlock(slots, options);
  const borrows = deadlock === undefined && heldAround(context, name) !== undefined;
  const call = borrows ? await enterCall(context, [name], options) : new ReentrantCall(context, options);

  let leases: readonly HeldLease[] = [];
  const take = async (wait: Wait): Promise<HeldLease> => {
    if (deadlock !== undefined) throw deadlock;
    leases = await acquireAsWriter(slots, options, { wait, borrowed: borrows });
    return Object.assign(leases[0] as HeldLease, { key: name });
  };
  try {
    const reported = await context.runCall(name, options, take, call.wait);
    return { call: borrows ? call : call.adopt(reported), leases };
  } catch (error) {
    void call.leave();
    throw error;
  }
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
