/**
 * The contract of every store. A store reads records and swaps them; one session (`session.ts`) decides, by the
 * same rules for every store.
 *
 * A record has two lives. Its lock lives until `lock.expiresAt`, its counter until `retainUntil`, and neither end follows
 * from the other. A store keeps both as they were written. A swap may move each of them to an earlier time, so a store
 * must be able to shorten a lock.
 */
import type {
  AcquireRequest,
  HealthCheck,
  ExtendRequest,
  ListPage,
  ListRequest,
  PageRequest,
  ReleaseReply,
  Ticket,
} from "./replies.js";
import type { AcquireAnswer, LockRecord } from "../protocol/lock-record.js";
import type { ClockReading } from "../protocol/time.js";

/** A value with the version that a later write is conditional on. */
export interface Stored<Value, Version> {
  readonly value: Value;
  readonly version: Version;
}

/** The state of a store at the time of a read. */
export interface Read<Version> {
  /** The clock by which locks and quarantines end. Read it each time, never remember it. */
  readonly now: ClockReading;
  /** The store's wall clock, to which proposals are clamped. Undefined if the store shows none. */
  readonly wall: ClockReading | undefined;
  /**
   * The text of the metadata record. Undefined if there is none. Another client may replace it at any time, also while a
   * session is open, so a store never remembers it from an earlier read.
   */
  readonly metadata: Stored<string, Version> | undefined;
  /**
   * Names the process of a volatile store, or the data of a durable one, without blanks. Another origin means
   * another memory. "" if the store names neither, so that only the metadata record shows a loss.
   */
  readonly origin: string;
  /** Counts losses of a part of the data, for instance by eviction. */
  readonly losses?: number | undefined;
  /** True for a store that lives and dies with its only process, so that it cannot have lost an earlier job run. */
  readonly hasNoPast?: boolean | undefined;
  /** Names the server, so that a duplicate is noticed. "" if the store does not name it. */
  readonly serverId: string;
  /** The record of the key; undefined if there is none, or if no key was asked for. */
  readonly key?: Stored<LockRecord, Version> | undefined;
  /** The text of a job record, from {@link Store.readJob}; undefined if there is none. */
  readonly job?: Stored<string, Version> | undefined;
}

export interface Intent {
  /** The TTL of the lock that may be written next. Undefined if none may be. */
  readonly mayLockForMs: number | undefined;
  /** The read must not create anything, such as a table. With a key, only its record and the clock are needed. */
  readonly readOnly?: true | undefined;
}

export interface Condition<Version> {
  /**
   * The read on which the write was decided. After a swap that returned {@link Written}, it may be a shallow copy of
   * that swap's read, whose `key` is the record that was written.
   */
  readonly seen: Read<Version>;
  /** True when the metadata record must still be the one of that read. */
  readonly underMetadata: boolean;
}

/** "conflict": nothing was written, or the write was undone. */
export type Swapped = "written" | "conflict";

/**
 * Like "written", with the record's new version, so that the session can release the lock without reading it first.
 *
 * The session keeps the version for as long as the lock lasts. So a swap on it must conflict with every other write,
 * even after a restart, a wipe, or the deletion of the record. If versions start over, A's release could otherwise free
 * the lock that B has taken since. A store that can't promise this returns "written".
 */
export interface Written<Version> {
  readonly version: Version;
}

/** Where a metadata record lies, for messages that say how to delete it. */
export interface MetadataLocation {
  /** "the key ql:meta". */
  readonly metadata: string;
  /** The option that separates two applications on one server: "prefix". */
  readonly separateBy?: string | undefined;
}

/**
 * A store with compare and swap. Nine methods are required. Every method ends in bounded time, and rejects with a
 * `BackendError`. The effect of a rejected call is unknown unless the error code says otherwise. Methods may be called
 * at the same time, in any number.
 */
export interface Store<Version> {
  /**
   * Reads the clock, the metadata record and, with a key, its record. The record must not be of a later memory than the
   * metadata record.
   */
  read(key: string | undefined, intent: Intent): Promise<Read<Version>>;
  /**
   * Replaces the record of a key if it is still the one of `seen`. With `underMetadata`, the metadata record must be
   * unchanged as well: in the same atomic step, or read again before and after the write on one connection.
   */
  swap(key: string, next: LockRecord, condition: Condition<Version>): Promise<Swapped | Written<Version>>;
  /** Replaces the metadata record if it still has the version `seen`; undefined: if there is still none. */
  swapMetadata(text: string, seen: Version | undefined): Promise<Swapped>;
  list(request: ListRequest): Promise<ListPage>;
  /**
   * Reads the clock, the metadata record and the record of a job. Read the job record first, or both atomically. In the
   * other order, a wipe between the two would pair a missing job record with a metadata record that says that nothing
   * was lost, and the job would run twice.
   */
  readJob(name: string, intent: Intent): Promise<Read<Version>>;
  /**
   * Replaces the record of a job if it is still the one of `seen`, or still missing. The text is at most 8,000 ASCII
   * characters, and the name at most 500 bytes. Job records never expire, and no lock key may lead to one. If
   * versions start over after a wipe, the swap must also check the metadata record.
   */
  swapJob(name: string, text: string, seen: Read<Version>): Promise<Swapped>;
  /** Lists the names of all job records. Rejects with `BACKEND_UNSUPPORTED` if the store cannot. */
  listJobs(request: PageRequest): Promise<ListPage>;
  checkHealth(): Promise<HealthCheck>;
  /** Closes what the adapter opened itself; never the caller's client. */
  close(): Promise<void>;

  /** Default: "its metadata record". */
  readonly metadataLocation?: MetadataLocation | undefined;
  /** Tells that no write follows a read, so that preparations for it may be undone. */
  discard?(seen: Read<Version>, key: string): void;
  /**
   * Has the server write to disk what it has stored, for a store that may come back with older data. Resolves to false
   * while it writes, and is called again then. Rejects with the reason where that is impossible.
   */
  save?(): Promise<boolean>;
  /** Deletes some records that are no longer needed. Called now and then, and not awaited. */
  purge?(now: ClockReading): Promise<void>;
  /**
   * For a client that reconnects by itself: call `read` after each reconnect. The first request after a restart starts
   * the quarantine and dates the data loss, so an early request shortens both.
   */
  onReconnect?(read: () => Promise<unknown>): void;
  /** For a store that notifies waiters itself. Default: waiters ask now and then. */
  readonly wakeUps?: WakeUps | undefined;
  readonly fast?: FastPath | undefined;
}

/**
 * Plain cases in one request, for a store that can decide them by itself. A store without it needs a read and a swap.
 *
 * 1. "undefined" leaves an operation to the session, and says that nothing was done. Every other answer is final, and
 *    so is an error: the session never repeats an operation of which the effect is unknown.
 * 2. `metadata` is the text of the metadata record as the session knows it. If the store has another one, or another memory
 *    than that text names, an acquire and an extension do nothing and answer "undefined".
 * 3. The rules are those of `protocol/lock-record.ts`. What the store cannot decide by them is not plain.
 */
export interface FastPath {
  acquire(request: AcquireRequest, metadata: string): Promise<AcquireAnswer | undefined>;
  /** Extends a lock that is there, and raises its counter. It creates none, whatever `mayHeal` is. */
  extend(request: ExtendRequest, metadata: string): Promise<"extended" | "not-owner" | undefined>;
  /** Compares no metadata record, since an owner is used only once. */
  release(key: string, owner: string, ticket?: Ticket): Promise<ReleaseReply | undefined>;
  /** Takes a ticket out of the wait queue, for a store that keeps the queue itself. */
  leave?(key: string, ticketId: string): Promise<void>;
}

/** How the waiters of one session hear that their turn has come. */
export interface WakeUps {
  /**
   * The name of a ticket in the queue. The ticket comes first, so that all backends order equal waiters alike.
   * Undefined if the session could not hear of its turn.
   */
  address(ticketId: string): string | undefined;
  watch(listener: (ticketId: string, inMs: number) => void): () => void;
  close(): void;
  /** The ticket waits from now on, or again. */
  joined?(ticket: Ticket): void;
  left?(ticketId: string): void;
}
