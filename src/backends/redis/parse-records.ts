/** Decodes the reply of `lua/includes/records.lua`. */
import type { StoredTicket } from "../../core/protocol/key-queue.js";
import type { LockRecord } from "../../core/protocol/lock-record.js";
import type { ClockReading } from "../../core/protocol/time.js";
import { counterCorrupt, notALockRecord } from "../../core/store/backend-errors.js";
import type { Stored } from "../../core/store/store.js";

/**
 * Redis has no versions, so a write compares values. For a lock these are the stored texts, or "" for a
 * missing key. A metadata record uses its text as `value`.
 */
export interface Version {
  readonly value: string;
  readonly counter: string;
}

type Fields = readonly [
  lock: string | false,
  lockTtlMs: number,
  counter: string | false,
  counterTtlMs: number,
  ...waiters: string[],
];

interface Source {
  readonly backend: string;
  readonly now: ClockReading;
}

/** A lock value that starts with this is a reservation for the ticket that follows. */
const RESERVED = "r|";
const NEVER = Number.POSITIVE_INFINITY;
const DIGITS = /^\d+$/;

/** Returns each key's record, if it has one. Throws a `BackendError` for a value that we haven't written. */
export function parseRecords(
  reply: string | undefined,
  keys: readonly string[],
  source: Source,
): readonly (Stored<LockRecord, Version> | undefined)[] {
  const records = JSON.parse(reply ?? "[]") as readonly Fields[];
  return keys.map((key, i) => parseRecord(key, records[i] as Fields, source));
}

function parseRecord(
  key: string,
  [storedLock, lockTtlMs, counter, counterTtlMs, ...waiters]: Fields,
  { backend, now }: Source,
): Stored<LockRecord, Version> | undefined {
  const lock = storedLock || "";
  if (counter !== false && !DIGITS.test(counter)) throw counterCorrupt(backend, key, counter);
  if (lock === "" && counter === false && waiters.length === 0) return undefined;

  // Only a reservation has more than two fields.
  const isReserved = lock.startsWith(RESERVED);
  const barAt = isReserved ? lock.lastIndexOf("|") : lock.indexOf("|");
  const fence = lock.slice(barAt + 1);
  if (lock !== "" && (barAt < 0 || !DIGITS.test(fence))) throw notALockRecord(backend, key);

  const expiresAt = expiryOf(lockTtlMs, now);
  const isLocked = lock !== "" && !isReserved;
  const value: LockRecord = {
    lock: isLocked ? { owner: lock.slice(0, barAt), fence: BigInt(fence), expiresAt } : undefined,
    counter: BigInt(counter || 0),
    retainUntil: expiryOf(counterTtlMs, now),
    queue: {
      waiting: ticketsIn(waiters),
      reserved: isReserved ? { id: lock.slice(RESERVED.length), until: expiresAt } : undefined,
    },
  };
  return { value, version: { value: lock, counter: counter || "" } };
}

/** PTTL is negative for a key that is missing or has no expiry. */
function expiryOf(pttlMs: number, now: ClockReading): number {
  return pttlMs < 0 ? NEVER : Math.floor(now.atLeastMs) + pttlMs;
}

/** The script has already dropped the tickets of dead waiters, so these need no expiry. */
function ticketsIn(waiters: readonly string[]): readonly StoredTicket[] {
  const waiting: StoredTicket[] = [];
  for (let i = 0; i < waiters.length; i += 2) {
    waiting.push({ id: waiters[i + 1] ?? "", since: BigInt(waiters[i] ?? 0), until: NEVER });
  }
  return waiting;
}
