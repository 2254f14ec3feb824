/**
 * The leases that the renewal worker may extend, in memory that it shares with the main thread. Messages
 * wouldn't do, because the worker is needed exactly when the main thread is blocked. The table takes no
 * locks, and only the worker waits.
 *
 * The buffer holds four arrays, and each lease has the same slot in the first three:
 *
 * ```text
 *            header       each slot
 * numbers    aliveAt      | main expiry | worker expiry | locker | maxBlockMs | ttlMs | token |    Float64
 * sequences  slots used,  | sequence |                                                             Int32
 *            last lease
 * texts                   | length (2 bytes) | "OWNER KEY" (up to 1,022 bytes) |                   UTF-8
 * released                | lease number |, at that number modulo the number of slots                   Int32
 *
 * sequence   | lease number (23 bits) | extensions by the main thread (7 bits) | WORKER_EXPIRY_WINS (1 bit) |
 * ```
 *
 * The sequence works like that of a seqlock, and is 0 for a free slot. Every write by the main thread changes
 * it.
 *
 * Each thread writes only its own expiry, and the lowest bit says which of the two is current. The worker
 * writes its expiry first, and then sets that bit by compare-and-swap. Suppose the main thread wakes up
 * during the worker's extension, releases the lease and reuses the slot. The swap then fails. Otherwise the
 * new lease would inherit an expiry that no backend has granted to it.
 */
import { instant, type Instant } from "../../protocol/time.js";
import type { Stage } from "../vote/attempt-locks.js";

/** What the renewal worker needs to extend a lease. */
export interface RenewedLease {
  readonly key: string;
  readonly owner: string;
  readonly token: bigint;
  readonly ttlMs: number;
  /** The worker stops extending the lease once the main thread has been blocked for this long. */
  readonly maxBlockMs: number;
}

/** A lease as the renewal worker reads it from the table. */
export interface FoundLease extends RenewedLease {
  /** The number of its locker in this process. */
  readonly locker: number;
  readonly slot: number;
  readonly sequence: number;
  readonly validUntil: Instant;
}

/** The main thread's handle on one lease in the table. */
export class SharedExpiry {
  readonly #table: LeaseTable;
  readonly #slot: number;
  readonly #leaseNumber: number;

  constructor(table: LeaseTable, slot: number, leaseNumber: number) {
    this.#table = table;
    this.#slot = slot;
    this.#leaseNumber = leaseNumber;
  }

  get validUntil(): Instant {
    return this.#table.expiryOf(this.#slot);
  }

  set validUntil(expiry: Instant) {
    this.#table.extend(this.#slot, expiry);
  }

  /** Frees the slot, so that the renewal worker no longer extends the lease. */
  leave(): void {
    this.#table.leave(this.#slot);
  }

  /** Tells the renewal worker that the release has been sent. The slot may belong to another lease by now. */
  markReleased(): void {
    this.#table.markReleased(this.#leaseNumber);
  }
}

/**
 * The main thread checks in every 250 ms while it holds leases. After this long it counts as blocked, not
 * just busy.
 */
export const BLOCKED_MS = 1_000;
/** Leases beyond this number are not shared. */
export const SLOTS = 1_024;

// The headers
const ALIVE_AT = 0;
const SLOTS_USED = 0;
const LAST_LEASE = 1;
const HEADER_LENGTH = 2;

// A slot in `numbers`
const MAIN_EXPIRY = 0;
const WORKER_EXPIRY = 1;
const LOCKER = 2;
const MAX_BLOCK_MS = 3;
const TTL_MS = 4;
const TOKEN = 5;
const NUMBERS_PER_SLOT = 6;

// A slot in `texts`
const LENGTH_BYTES = 2;
const MAX_TEXT_BYTES = 1_022;
const BYTES_PER_SLOT = LENGTH_BYTES + MAX_TEXT_BYTES;

// A sequence
const FREE = 0;
const WORKER_EXPIRY_WINS = 1;
const SEQUENCES_PER_LEASE = 256;
const MAX_LEASE_NUMBER = 2 ** 31 / SEQUENCES_PER_LEASE - 1;

export class LeaseTable {
  readonly memory: SharedArrayBuffer;
  /**
   * `Atomics` doesn't support floats. This relies on aligned 8-byte values being read and written in one
   * piece.
   */
  readonly #numbers: Float64Array;
  readonly #sequences: Int32Array;
  readonly #texts: Buffer;
  readonly #released: Int32Array;
  readonly #freeSlots: number[] = [];
  #lastLeaseNumber = 0;
  #slotsUsed = 0;

  /** The renewal worker passes the `memory` of the main thread's table. */
  constructor(memory?: SharedArrayBuffer) {
    const numberCount = HEADER_LENGTH + NUMBERS_PER_SLOT * SLOTS;
    const sequenceCount = HEADER_LENGTH + SLOTS;
    const sequencesAt = Float64Array.BYTES_PER_ELEMENT * numberCount;
    const releasedAt = sequencesAt + Int32Array.BYTES_PER_ELEMENT * sequenceCount;
    const textsAt = releasedAt + Int32Array.BYTES_PER_ELEMENT * SLOTS;

    this.memory = memory ?? new SharedArrayBuffer(textsAt + BYTES_PER_SLOT * SLOTS);
    this.#numbers = new Float64Array(this.memory, 0, numberCount);
    this.#sequences = new Int32Array(this.memory, sequencesAt, sequenceCount);
    this.#released = new Int32Array(this.memory, releasedAt, SLOTS);
    this.#texts = Buffer.from(this.memory, textsAt);
  }

  // Used by both threads

  /** When the main thread last checked in. */
  get aliveAt(): Instant {
    return instant(this.#numbers[ALIVE_AT] as number);
  }

  set aliveAt(at: Instant) {
    this.#numbers[ALIVE_AT] = at;
  }

  /** The expiry from whichever thread extended the lease last. */
  expiryOf(slot: number, sequence: number = this.#sequenceOf(slot)): Instant {
    return instant(this.#number(slot, (sequence & WORKER_EXPIRY_WINS) === 0 ? MAIN_EXPIRY : WORKER_EXPIRY));
  }

  #sequenceOf(slot: number): number {
    return Atomics.load(this.#sequences, sequenceIndex(slot));
  }

  #number(slot: number, field: number): number {
    return this.#numbers[numberIndex(slot, field)] as number;
  }

  // Used by the main thread

  /** The number of leases in the table. */
  get size(): number {
    return this.#slotsUsed - this.#freeSlots.length;
  }

  /** Returns undefined if the table is full, or if the owner and the key don't fit into a slot. */
  add(locker: number, lease: RenewedLease, validUntil: Instant): SharedExpiry | undefined {
    const text = `${lease.owner} ${lease.key}`;
    // A UTF-16 code unit takes at most three bytes, so short texts need not be measured.
    if (3 * text.length > MAX_TEXT_BYTES && Buffer.byteLength(text) > MAX_TEXT_BYTES) return undefined;
    const slot = this.#freeSlots.pop() ?? this.#newSlot();
    if (slot === undefined) return undefined;

    const lengthAt = BYTES_PER_SLOT * slot;
    this.#texts.writeUInt16LE(this.#texts.write(text, lengthAt + LENGTH_BYTES), lengthAt);
    this.#numbers[numberIndex(slot, MAIN_EXPIRY)] = validUntil;
    this.#numbers[numberIndex(slot, LOCKER)] = locker;
    this.#numbers[numberIndex(slot, MAX_BLOCK_MS)] = lease.maxBlockMs;
    this.#numbers[numberIndex(slot, TTL_MS)] = lease.ttlMs;
    // Every token is a safe integer, so a float holds it exactly.
    this.#numbers[numberIndex(slot, TOKEN)] = Number(lease.token);

    // Lease numbers wrap around, and the new lease must not inherit the release of an old one.
    this.#lastLeaseNumber = (this.#lastLeaseNumber % MAX_LEASE_NUMBER) + 1;
    Atomics.compareExchange(this.#released, this.#lastLeaseNumber % SLOTS, this.#lastLeaseNumber, 0);

    // The sequence comes last, because it makes the slot visible to the worker.
    Atomics.store(this.#sequences, sequenceIndex(slot), this.#lastLeaseNumber * SEQUENCES_PER_LEASE);
    Atomics.store(this.#sequences, LAST_LEASE, this.#lastLeaseNumber);
    Atomics.notify(this.#sequences, LAST_LEASE);
    return new SharedExpiry(this, slot, this.#lastLeaseNumber);
  }

  #newSlot(): number | undefined {
    if (this.#slotsUsed === SLOTS) return undefined;
    Atomics.store(this.#sequences, SLOTS_USED, this.#slotsUsed + 1);
    return this.#slotsUsed++;
  }

  extend(slot: number, validUntil: Instant): void {
    const sequence = this.#sequenceOf(slot);
    this.#numbers[numberIndex(slot, MAIN_EXPIRY)] = validUntil;
    Atomics.store(this.#sequences, sequenceIndex(slot), afterMainExtension(sequence));
  }

  leave(slot: number): void {
    Atomics.store(this.#sequences, sequenceIndex(slot), FREE);
    this.#freeSlots.push(slot);
  }

  markReleased(leaseNumber: number): void {
    Atomics.store(this.#released, leaseNumber % SLOTS, leaseNumber);
  }

  // Used by the renewal worker

  /** Blocks this thread until a lease is added, unless the table has one. */
  waitForLease(): void {
    // Read first, so that a lease that is added during the search ends the wait.
    const last = Atomics.load(this.#sequences, LAST_LEASE);
    const slotsUsed = Atomics.load(this.#sequences, SLOTS_USED);
    for (let slot = 0; slot < slotsUsed; slot++) if (this.#sequenceOf(slot) !== FREE) return;
    Atomics.wait(this.#sequences, LAST_LEASE, last);
  }

  /** The leases that are valid at `now`. */
  *held(now: Instant): Generator<FoundLease> {
    const slotsUsed = Atomics.load(this.#sequences, SLOTS_USED);
    for (let slot = 0; slot < slotsUsed; slot++) {
      const sequence = this.#sequenceOf(slot);
      const validUntil = this.expiryOf(slot, sequence);
      if (sequence === FREE || validUntil <= now) continue;

      const lease = this.#read(slot);
      // If the main thread has reused the slot meanwhile, we may have read a mix of two leases.
      if (this.#sequenceOf(slot) === sequence) yield { slot, sequence, validUntil, ...lease };
    }
  }

  #read(slot: number): RenewedLease & Pick<FoundLease, "locker"> {
    const lengthAt = BYTES_PER_SLOT * slot;
    const textAt = lengthAt + LENGTH_BYTES;
    const text = this.#texts.toString("utf8", textAt, textAt + this.#texts.readUInt16LE(lengthAt));
    const spaceAt = text.indexOf(" ");

    return {
      locker: this.#number(slot, LOCKER),
      maxBlockMs: this.#number(slot, MAX_BLOCK_MS),
      ttlMs: this.#number(slot, TTL_MS),
      token: BigInt(this.#number(slot, TOKEN)),
      owner: text.slice(0, spaceAt),
      key: text.slice(spaceAt + 1),
    };
  }

  /**
   * If another lease has overwritten the mark of a release, the lease counts as "ended", which at worst
   * leaves an orphan.
   */
  stageOf({ slot, sequence }: FoundLease): Stage {
    const leaseNumber = leaseNumberOf(sequence);
    if (leaseNumberOf(this.#sequenceOf(slot)) === leaseNumber) return "live";
    return Atomics.load(this.#released, leaseNumber % SLOTS) === leaseNumber ? "released" : "ended";
  }

  /**
   * Returns false, and has no effect, if the main thread has removed or extended the lease since it was read.
   */
  extendFromWorker({ slot, sequence }: FoundLease, validUntil: Instant): boolean {
    if (this.#sequenceOf(slot) !== sequence) return false;

    this.#numbers[numberIndex(slot, WORKER_EXPIRY)] = validUntil;
    const next = sequence | WORKER_EXPIRY_WINS;
    return Atomics.compareExchange(this.#sequences, sequenceIndex(slot), sequence, next) === sequence;
  }
}

function numberIndex(slot: number, field: number): number {
  return HEADER_LENGTH + NUMBERS_PER_SLOT * slot + field;
}

function sequenceIndex(slot: number): number {
  return HEADER_LENGTH + slot;
}

function leaseNumberOf(sequence: number): number {
  return Math.floor(sequence / SEQUENCES_PER_LEASE);
}

/**
 * Keeps the lease number, counts one more extension (wrapping around), and clears {@link WORKER_EXPIRY_WINS}.
 */
function afterMainExtension(sequence: number): number {
  const lowBits = ((sequence | WORKER_EXPIRY_WINS) + 1) % SEQUENCES_PER_LEASE;
  return leaseNumberOf(sequence) * SEQUENCES_PER_LEASE + lowBits;
}
