/**
 * A read/write lock, built from a fixed number of exclusive locks called slots. A reading process takes one
 * slot, which all of its readers share. A writer takes all slots, and the plain lock of the same name.
 */
import {
  InvalidOptionError,
  type LeaseLostError,
  type LockHeldError,
  type LossReason,
} from "../../errors/errors.js";
import { optionNames } from "../../errors/validate.js";
import {
  JoinedLease,
  runUnder,
  validityView,
  type Engine,
  type HeldLease,
  type Lease,
} from "../../locker/engine.js";
import {
  rejectUnknownLockOptions,
  resolveCallback,
  type CallbackOptions,
  type ResolvedCallback,
} from "../../options/calls.js";
import { skipUnlessEnclosed } from "../../plain/enclosing-run.js";
import { Group, sharing } from "../semaphore/group.js";
import { callbackMethods, checkName, skipIfRefused } from "../../plain/methods.js";
import { Readers } from "./readers.js";
import {
  blocksItself,
  enclosing,
  followsPlainLocks,
  isInsidePlain,
  lenderOf,
  Scope,
} from "../../plain/scope.js";
import { takeAsWriter } from "./writer.js";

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

const withReaders = sharing((slots) => new Readers(slots));

/** Throws `INVALID_KEY`. @internal */
export function createReadWriteLock(engine: Engine, name: string): ReadWriteLock {
  const slots = new Group(engine, checkName(name), "slot", SLOTS);
  followsPlainLocks.add(engine);

  function resolve(options: WriteOptions, known: ReadonlySet<string>): ResolvedWrite {
    rejectUnknownLockOptions(options, known, "the options of a read or write");
    const { reentrant = false, ...rest } = options;
    if (typeof reentrant !== "boolean") throw new InvalidOptionError("reentrant", "true or false", reentrant);
    return { reentrant, ...resolveCallback(rest, engine.resolved) };
  }

  const reads = callbackMethods<ReadLease, ResolvedWrite>(
    "Read",
    (options) => resolve(options, KNOWN),
    (options, callback) => withReaders(slots, (readers) => read(slots, readers, options, callback)),
    skipIfRefused,
    () => readerDeadlock(slots),
  );
  const writes = callbackMethods<WriteLease, ResolvedWrite>(
    "Write",
    (options) => resolve(options, KNOWN_TO_WRITE),
    (options, callback) => write(slots, options, callback),
    (error, { signal }) => skipUnlessEnclosed(engine, error, { signal }),
    (options) => writerDeadlock(slots, options),
  );
  return {
    withRead: reads.waiting,
    tryWithRead: reads.trying,
    withWrite: writes.waiting,
    tryWithWrite: writes.trying,
  };
}

function readerDeadlock({ engine, name }: Group): LockHeldError | undefined {
  return enclosing(engine, "write", name) && blocksItself(name, "enclosing-call");
}

/** The error of a writer that would wait for a call that encloses it. */
function writerDeadlock({ engine, name }: Group, { reentrant }: ResolvedWrite): LockHeldError | undefined {
  if (enclosing(engine, "write", name) ?? enclosing(engine, "read", name))
    return blocksItself(name, "enclosing-call");
  const isBlocked = lenderOf(engine, name) === undefined ? isInsidePlain(engine, name) : !reentrant;
  return isBlocked ? blocksItself(name, "enclosing-exclusive-call") : undefined;
}

async function read<T>(
  slots: Group,
  readers: Readers,
  options: ResolvedCallback,
  callback: ReadCallback<T>,
): Promise<T> {
  const { engine, name } = slots;
  const call = engine.begin(name, options);
  let scope = new Scope(engine, "read");
  const lease = await engine.run(call, async () => {
    // A reader that joins a slot has no wait that its signal could end.
    call.throwIfInterrupted();
    const deadlock = readerDeadlock(slots);
    if (deadlock !== undefined) throw deadlock;
    // A nested read shares the outer read's slot. If it queued behind a writer that is waiting for the outer
    // read, all three would deadlock.
    const outer = enclosing(engine, "read", name);
    if (outer?.has(name) === true) scope.share(outer, name);
    else
      await readers.enter(call, scope).catch((error: unknown) => {
        // A reader may be aborted in the very moment in which another one lets it in.
        if (scope.leases.size > 0) void scope.leave();
        scope = new Scope(engine, "read");
        slots.restate(call, error);
      });
    return scope.leaseOf(name);
  });
  return runUnder(lease, scope.optionsFor(name, options), (own) =>
    callback(validityView({ key: name }, lease, own)),
  );
}

async function write<T>(slots: Group, options: ResolvedWrite, callback: WriteCallback<T>): Promise<T> {
  const { engine, name } = slots;
  const [scope, call] = [new Scope(engine, "write"), engine.begin(name, options)];
  const deadlock = writerDeadlock(slots, options);
  const borrows = deadlock === undefined && lenderOf(engine, name) !== undefined;
  if (borrows) await scope.enter(call, [name]);

  let leases: readonly HeldLease[] = [];
  const take = async (): Promise<HeldLease> => {
    if (deadlock !== undefined) throw deadlock;
    leases = await takeAsWriter(call, slots, borrows).catch((error: unknown) => slots.restate(call, error));
    // If the plain lock is borrowed, this is the lease of a slot.
    const first = leases[0] as HeldLease;
    first.nameAs(name);
    return first;
  };
  const reported = await engine.run(call, take).catch((error: unknown) => {
    void scope.leave();
    throw error;
  });
  const plain = (borrows ? scope : scope.adopt(reported)).leaseOf(name);
  const slotLeases = new JoinedLease(leases.filter((lease) => lease !== plain));

  // Losing any lock loses the write lock, but events and metrics only follow the reported lease.
  slotLeases.signal.addEventListener("abort", () => {
    reported.lose((slotLeases.signal.reason as LeaseLostError).reason as LossReason);
  });
  const release = (): Promise<unknown> => Promise.all([slotLeases.release(), scope.leave()]);
  const all = new JoinedLease([plain, ...slotLeases.leases]);
  return runUnder(all, { ...scope.optionsFor(name, options), release }, (own) =>
    callback(validityView({ key: name, token: plain.token }, all, own)),
  );
}
