/**
 * How each operation changes the record of one key on one backend.
 *
 * `session/session.ts` applies these functions between a read and a compare-and-swap. A store with a fast
 * path, such as a Lua script or a single SQL statement, repeats the rules in its own language. The
 * conformance suite checks both.
 *
 * The lock is that of single-instance Redlock (Sanfilippo, "Distributed Locks with Redis"): a unique owner,
 * an expiry, and an owner check on release. The counter plays the role of Chubby's lock generation number
 * (Burrows 2006).
 */
import {
  reservedForNext,
  withTicket,
  MAX_QUEUE,
  reservedMs,
  reservedNow,
  hasTicket,
  unreserved,
  withoutTicket,
  type StoredQueue,
  type Ticket,
} from "./key-queue.js";
import { longTtlMsOf } from "./owner.js";
import { aheadOfClockMs, higherFence, mintFence } from "./token.js";
import type { ClockReading } from "./time.js";

/** A stored lock, which may have expired. */
export interface StoredLock {
  readonly owner: string;
  readonly fence: bigint;
  /** When the lock expires, in milliseconds on the backend's clock. */
  readonly expiresAt: number;
}

/** The stored record of one key. */
export interface LockRecord {
  readonly lock: StoredLock | undefined;
  /** The highest fence or token so far. It outlives the lock, so that the next grant gets a higher fence. */
  readonly counter: bigint;
  /** When the record may be purged, in milliseconds on the backend's clock. */
  readonly retainUntil: number;
  /** The wait queue; undefined when nobody waits. */
  readonly queue?: StoredQueue | undefined;
}

/** Time and settings of one operation. */
export interface RecordContext {
  /**
   * Must be read after the client sent its request, or the lock could expire before the client's lease does.
   */
  readonly now: ClockReading;
  readonly retentionMs: number;
  /** A lower bound of the wall clock that tokens follow, at `now`. */
  readonly wallMs: number;
  /**
   * The most time that a lock can have left, in addition to the TTL that the owner of a long lock states. A
   * later expiry was written before the clock was set back. If the clock went back by a day, a dead holder
   * would otherwise block the key for a day. Omitted for monotonic clocks.
   */
  readonly maxLockMs?: number | undefined;
}

/** The reply to an operation, and the record to store. `next` is undefined if nothing changes. */
export interface Transition<Answer> {
  readonly answer: Answer;
  readonly next: LockRecord | undefined;
  /** Mutual exclusion doesn't depend on `next`, so the reply is valid even if the write fails or is lost. */
  readonly isBestEffort?: true;
}

/** "counter-full": the counter has reached its maximum, so the key can't be granted again. */
export type AcquireAnswer =
  | { readonly kind: "granted"; readonly fence: bigint }
  | {
      readonly kind: "held";
      readonly remainingMs: number;
      /** The key is free, but reserved for another waiter. */
      readonly reserved?: true;
      /** Identifies the holder's lock on this backend. Waiters poll less often while it stays the same. */
      readonly holderFence?: bigint;
      /**
       * The holder's `longTtlMsOf`. If a fast path omits it, every refusal by a long lock takes the slow path
       * too.
       */
      readonly longTtlMs?: number;
    }
  | { readonly kind: "counter-full" };

/** The record of an unknown key. */
export const EMPTY_RECORD: LockRecord = { lock: undefined, counter: 0n, retainUntil: 0, queue: undefined };

/**
 * The record as of `now`, with the lock removed if it has expired, and the counter removed if its retention
 * period has ended.
 */
export function withoutExpired(record: LockRecord | undefined, { atLeastMs }: ClockReading): LockRecord {
  if (record === undefined) return EMPTY_RECORD;
  if (record.lock !== undefined && record.lock.expiresAt > atLeastMs) return record;
  if (record.retainUntil <= atLeastMs) return EMPTY_RECORD;
  return record.lock === undefined ? record : { ...record, lock: undefined };
}

/** True if both the lock and the counter have expired, so that the record may be purged. */
export function isExpired(record: LockRecord, now: ClockReading): boolean {
  return withoutExpired(record, now) === EMPTY_RECORD;
}

export interface AcquireRequest {
  readonly key: string;
  /**
   * See `owner.ts`. At most 255 printable ASCII characters, without spaces or "|". Backends store and compare
   * all of it.
   */
  readonly owner: string;
  readonly ttlMs: number;
  /** The proposed fence in microseconds; see `protocol/token.ts`. */
  readonly proposal: bigint;
  /** Joins the wait queue if the key is held. A backend without wake-ups ignores it. */
  readonly ticket?: Ticket | undefined;
  /**
   * True for a call with a minimum hold. A backend that only looks for lost data now and then must look
   * first, because no holder would restore an evicted hold.
   */
  readonly isForMinHold?: boolean | undefined;
}

/**
 * Grants the lock to `owner`, unless another owner holds it or the key is reserved for another waiter. The
 * caller has already clamped the proposal.
 */
export function acquireKey(
  record: LockRecord | undefined,
  request: Omit<AcquireRequest, "key">,
  context: RecordContext,
): Transition<AcquireAnswer> {
  const { owner, ttlMs, proposal, ticket } = request;
  const seen = withoutExpired(record, context.now);
  const { lock, counter, queue } = seen;

  // A retried request gets the same fence and leaves the expiry alone.
  if (lock?.owner === owner) {
    const answer = { kind: "granted", fence: lock.fence } as const;
    if (ticket === undefined || !hasTicket(queue, ticket.id)) return { answer, next: undefined };
    // An extension arrived before this acquire and created the lock, so its owner is no longer waiting.
    return { answer, next: { ...seen, queue: withoutTicket(queue, ticket.id) }, isBestEffort: true };
  }

  if (lock !== undefined) {
    const maxLockMs = (context.maxLockMs ?? Infinity) + longTtlMsOf(lock.owner);
    const expiresAt = Math.min(lock.expiresAt, context.now.atMostMs + maxLockMs);
    const capped = expiresAt < lock.expiresAt ? { ...seen, lock: { ...lock, expiresAt } } : seen;
    const remainingMs = expiresAt - context.now.atLeastMs;
    const answer = { kind: "held", remainingMs, holderFence: lock.fence } as const;
    const step = queued(capped, ticket, { answer, context });
    return capped === seen ? step : { isBestEffort: true, ...step, next: step.next ?? capped };
  }

  const reserved = reservedNow(queue, context.now);
  if (reserved !== undefined && reserved.id !== ticket?.id) {
    const remainingMs = reservedMs(reserved, context.now);
    return queued(seen, ticket, { answer: { kind: "held", remainingMs, reserved: true }, context });
  }

  const fence = mintFence(counter, proposal);
  if (fence === undefined) return { answer: { kind: "counter-full" }, next: undefined };
  const granted: StoredLock = { owner, fence, expiresAt: context.now.atMostMs + ttlMs };
  const next = { lock: granted, counter: fence, queue: withoutTicket(unreserved(queue), ticket?.id ?? "") };
  return { answer: { kind: "granted", fence }, next: written(next, context) };
}

function queued(
  seen: LockRecord,
  ticket: Ticket | undefined,
  { answer, context }: { readonly answer: AcquireAnswer; readonly context: RecordContext },
): Transition<AcquireAnswer> {
  if (ticket === undefined) return { answer, next: undefined };
  const queue = withTicket(seen.queue, ticket, context.now);
  return queue === seen.queue
    ? { answer, next: undefined }
    : { answer, next: { ...seen, queue }, isBestEffort: true };
}

export interface ExtendRequest {
  readonly key: string;
  readonly owner: string;
  /** 0 leaves the expiry unchanged, so the request only raises the counter. */
  readonly ttlMs: number;
  /** The counter is raised to at least this token. */
  readonly token: bigint;
  /**
   * Restricts the request to the grant with this fence. A duplicated acquire can recreate an expired lock for
   * the same owner, after another attempt has been granted the key in between. Raising the counter under that
   * second lock could give both attempts the same token.
   */
  readonly fence?: bigint | undefined;
  /** Allows the backend to recreate a missing lock. See `mayHeal` in `extension.ts`. */
  readonly mayHeal: boolean;
}

/**
 * Moves the expiry forward and raises the counter to at least `token`. The expiry never moves back, or a
 * delayed request with a short TTL could cut off a lease that has since been extended for longer.
 */
export function extendKey(
  record: LockRecord | undefined,
  request: Omit<ExtendRequest, "key"> & {
    readonly quarantined: boolean;
    /** See `mayRestoreLocks` in `metadata.ts`. */
    readonly mayRestoreLocks?: boolean;
  },
  context: RecordContext,
): Transition<"extended" | "recreated" | "not-owner" | "quarantined"> {
  const { owner, fence } = request;
  const { lock, counter: before, queue } = withoutExpired(record, context.now);
  const counter = higherFence(before, request.token);
  const expiresAt = context.now.atMostMs + request.ttlMs;

  if (lock?.owner === owner && (fence ?? lock.fence) === lock.fence) {
    const isLonger = request.ttlMs > 0 && expiresAt > lock.expiresAt;
    const longer: StoredLock = isLonger ? { ...lock, expiresAt } : lock;
    return { answer: "extended", next: written({ lock: longer, counter, queue }, context) };
  }

  // A reservation doesn't stop this. Suppose the holder has A and B, and A dies. The waiters keep taking C's
  // vote and giving it back, so C is nearly always reserved for one of them. The holder needs C to keep its
  // lease.
  const mayRecreate = request.mayHeal && lock === undefined;
  // A quarantined backend never answers "not-owner". It may have lost this lock and granted the key to
  // another attempt before the loss was noticed. That says nothing about the lease, and must not count
  // towards revoking it.
  if (request.quarantined && !(mayRecreate && request.mayRestoreLocks === true)) {
    return { answer: "quarantined", next: undefined };
  }
  if (!mayRecreate) return { answer: "not-owner", next: undefined };

  const healed: StoredLock = { owner, fence: counter, expiresAt };
  return { answer: "recreated", next: written({ lock: healed, counter, queue: unreserved(queue) }, context) };
}

/**
 * Removes the lock if `owner` holds it, and reserves the key for the first waiter, which may be `ticket`.
 *
 * Without the owner check, a holder that was paused past its expiry would release its successor's lock.
 */
export function releaseKey(
  record: LockRecord | undefined,
  { owner, ticket }: { readonly owner: string; readonly ticket?: Ticket | undefined },
  context: RecordContext,
): Transition<"released" | "not-owner"> {
  const { lock, counter, queue: before } = withoutExpired(record, context.now);
  if (lock?.owner !== owner) return { answer: "not-owner", next: undefined };

  // The queue may briefly exceed its limit, since the first waiter is about to leave it. Dropping this ticket
  // from a full queue could make this backend choose a different waiter than the others do.
  const queue = ticket === undefined ? before : withTicket(before, ticket, context.now, MAX_QUEUE + 1);
  return { answer: "released", next: freed({ counter, queue }, context) };
}

/**
 * A release that takes effect later: the lock ends after `ttlMs`, unless it would end sooner anyway. As with
 * any release, the owner has stopped relying on the lock. Without the owner check, a request that is delayed
 * until the next holder has the key would end that holder's lock while its lease is still valid.
 */
export function shortenKey(
  record: LockRecord | undefined,
  { owner, ttlMs }: { readonly owner: string; readonly ttlMs: number },
  context: RecordContext,
): Transition<"released" | "not-owner"> {
  const { lock, counter, queue } = withoutExpired(record, context.now);
  if (lock === undefined || lock.owner !== owner) return { answer: "not-owner", next: undefined };

  const shorter: StoredLock = { ...lock, expiresAt: context.now.atMostMs + ttlMs };
  if (shorter.expiresAt >= lock.expiresAt) return { answer: "released", next: undefined };
  return { answer: "released", next: written({ lock: shorter, counter, queue }, context) };
}

/**
 * Removes the lock for an operator, who doesn't know the owner's secret. `isTarget` recognizes the owner that
 * the operator has seen, or the lock of its successor could be removed. Without it, any lock is. The counter
 * stays, so the next holder still gets a higher token.
 */
export function forceReleaseKey(
  record: LockRecord | undefined,
  context: RecordContext,
  isTarget?: (owner: string) => boolean,
): Transition<boolean> {
  const { lock, counter, queue } = withoutExpired(record, context.now);
  if (lock === undefined || isTarget?.(lock.owner) === false) return { answer: false, next: undefined };
  return { answer: true, next: freed({ counter, queue }, context) };
}

/**
 * Removes a ticket from the queue. If the key was reserved for it, the reservation passes to the next waiter.
 */
export function leaveKey(
  record: LockRecord | undefined,
  id: string,
  context: RecordContext,
): Transition<undefined> {
  const seen = withoutExpired(record, context.now);
  const { lock, queue } = seen;
  const gone = withoutTicket(queue, id);
  const wasReserved = lock === undefined && reservedNow(queue, context.now)?.id === id;
  if (!wasReserved && !hasTicket(queue, id)) return { answer: undefined, next: undefined };

  const next = { ...seen, queue: wasReserved ? reservedForNext(gone, context.now) : gone };
  return { answer: undefined, next, isBestEffort: true };
}

/** Raises the counter to at least `token`. */
export function raiseCounter(
  record: LockRecord | undefined,
  token: bigint,
  context: RecordContext,
): Transition<bigint> {
  const { lock, counter, queue } = withoutExpired(record, context.now);
  const raised = higherFence(counter, token);
  return { answer: raised, next: written({ lock, counter: raised, queue }, context) };
}

function freed(
  { counter, queue }: Pick<LockRecord, "counter" | "queue">,
  context: RecordContext,
): LockRecord {
  return written({ lock: undefined, counter, queue: reservedForNext(queue, context.now) }, context);
}

/**
 * Restarts the retention period, which counts from the lock's expiry. Suppose it counted from the write, and
 * the holder of a lock that is longer than the retention crashed. The counter would disappear with the lock,
 * or even before it, and nothing would keep the next token above the last one if a clock was set back.
 *
 * The fields are listed because spreading the record takes ten times as long.
 */
function written(
  { lock, counter, queue }: Pick<LockRecord, "lock" | "counter" | "queue">,
  { now, retentionMs, wallMs }: RecordContext,
): LockRecord {
  const lastUsedAt = Math.max(now.atMostMs + aheadOfClockMs(counter, wallMs), lock?.expiresAt ?? 0);
  return { lock, counter, retainUntil: lastUsedAt + retentionMs, queue };
}
