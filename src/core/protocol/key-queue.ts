/**
 * The wait queue of one key on one backend. It only makes waiting fair and fast. A reservation can at most
 * make a backend answer "held", so mutual exclusion never depends on it.
 *
 * All backends order tickets the same way, by timestamp and then by id, as in the mutual exclusion algorithms
 * of Lamport (1978) and Maekawa (1985). If each backend used its own order of arrival, A and B could keep
 * reserving the key for different waiters, and neither waiter would get a quorum.
 */
import type { ClockReading } from "./time.js";

/**
 * How long a freed key is reserved for the first waiter, unless its ticket asks for longer. It is enough for
 * a wake-up and an acquire on nearby servers. It is also how long a dead waiter delays the others.
 */
export const RESERVATION_MS = 100;
/**
 * A ticket asks for a longer reservation in its id: after the nine digits that name its locker come a 0 and
 * the milliseconds, in four digits. Other ids go on with a counter, which never begins with 0. A client that
 * doesn't know this layout just reserves the key for the usual time. `queue.lua` and PostgreSQL's statements
 * read it too.
 */
const LONGER_RESERVATION = /^\d{9}0(\d{4})/;
/** The upper bound for a reservation, even if a server with a different clock wrote it. */
export const MAX_RESERVED_MS = 10_000;
/**
 * Keeps the record small. The earliest tickets stay, or a host that has just released would take each free
 * place.
 */
export const MAX_QUEUE = 64;
/** A ticket is only rewritten if that extends it by more than this many milliseconds, which saves writes. */
export const SHORT_MS = 100;

export interface StoredTicket {
  readonly id: string;
  /** When the wait began, in microseconds of hybrid time (see `token.ts`). The earliest goes first. */
  readonly since: bigint;
  /** When the ticket expires, in milliseconds on the backend's clock. */
  readonly until: number;
}

/** Reserves a free key, so that only the holder of a particular ticket may acquire it. */
export interface Reservation {
  readonly id: string;
  /** When the reservation expires, in milliseconds on the backend's clock. */
  readonly until: number;
}

export interface StoredQueue {
  /** Ordered from the earliest ticket to the latest. */
  readonly waiting: readonly StoredTicket[];
  readonly reserved: Reservation | undefined;
}

/** A waiter's place in the wait queue of a key. See `BackendSession.watch`. */
export interface Ticket {
  /**
   * Digits that identify the waiter on all backends; see {@link ticketId}. The smaller id breaks a tie in
   * `since`.
   */
  readonly id: string;
  /** When the wait began, in microseconds of hybrid time. The earliest goes first. */
  readonly since: bigint;
  /**
   * The ticket's lifetime in milliseconds. Each attempt renews it, so only the ticket of a dead waiter
   * expires.
   */
  readonly waitsMs: number;
}

/**
 * `locker` is a number in [0, 1) that is the same for all tickets of a locker, and `serial` counts them from
 * 1.
 */
export function ticketId(locker: number, serial: number, reservationMs: number): string {
  const name = String(Math.floor(locker * 1e9)).padStart(9, "0");
  const longer = String(Math.min(Math.ceil(reservationMs), 9_999)).padStart(5, "0");
  return `${name}${reservationMs > RESERVATION_MS ? longer : ""}${serial}`;
}

/** How long a freed key is reserved for the ticket with this id. A store may have appended to the id. */
export function reservationMsOf(id: string): number {
  return Math.max(RESERVATION_MS, Number(LONGER_RESERVATION.exec(id)?.[1] ?? 0));
}

export function reservedNow(queue: StoredQueue | undefined, now: ClockReading): Reservation | undefined {
  const reserved = queue?.reserved;
  if (reserved === undefined || reserved.until <= now.atLeastMs) return undefined;
  // The reservation was written before the clock was set back, and would block the key for that long.
  if (reserved.until > now.atMostMs + MAX_RESERVED_MS) return undefined;
  return reserved;
}

export function reservedMs({ id, until }: Reservation, now: ClockReading): number {
  return Math.min(until - now.atLeastMs, reservationMsOf(id));
}

/**
 * Adds or renews a ticket. Returns the same object if the ticket is fresh enough, or if earlier ones fill the
 * queue.
 */
export function withTicket(
  queue: StoredQueue | undefined,
  ticket: Ticket,
  now: ClockReading,
  max: number = MAX_QUEUE,
): StoredQueue | undefined {
  const { id, since, waitsMs } = ticket;
  const until = now.atMostMs + waitsMs;
  const before = queue?.waiting.find((each) => each.id === id);
  if (before !== undefined && before.until >= until - SHORT_MS) return queue;

  const others = (queue?.waiting ?? []).filter((each) => each.id !== id && each.until > now.atLeastMs);
  const waiting = [...others, { id, since, until }].sort(inOrder).slice(0, max);
  if (!waiting.some((each) => each.id === id)) return queue;
  return { waiting, reserved: queue?.reserved };
}

/** The number of unexpired tickets and the start of the longest wait, or undefined if nobody is waiting. */
export function waitingNow(
  queue: StoredQueue | undefined,
  { atLeastMs }: ClockReading,
): { readonly tickets: number; readonly since: bigint } | undefined {
  const living = (queue?.waiting ?? []).filter(({ until }) => until > atLeastMs);
  const [first] = living;
  return first && { tickets: living.length, since: first.since };
}

export function hasTicket(queue: StoredQueue | undefined, id: string): boolean {
  return queue?.waiting.some((each) => each.id === id) === true;
}

/** Removes a ticket. Returns undefined if that empties the queue. */
export function withoutTicket(queue: StoredQueue | undefined, id: string): StoredQueue | undefined {
  if (queue === undefined) return undefined;
  const waiting = queue.waiting.filter((each) => each.id !== id);
  const reserved = queue.reserved?.id === id ? undefined : queue.reserved;
  return waiting.length === 0 && reserved === undefined ? undefined : { waiting, reserved };
}

/** For a key that is being locked. Returns undefined if nobody else is waiting. */
export function unreserved(queue: StoredQueue | undefined): StoredQueue | undefined {
  return queue === undefined || queue.waiting.length === 0
    ? undefined
    : { waiting: queue.waiting, reserved: undefined };
}

/** Reserves a freed key for the first waiter. Returns undefined if nobody is waiting. */
export function reservedForNext(queue: StoredQueue | undefined, now: ClockReading): StoredQueue | undefined {
  const [first, ...waiting] = (queue?.waiting ?? []).filter(({ until }) => until > now.atLeastMs);
  if (first === undefined) return undefined;
  return { waiting, reserved: { id: first.id, until: now.atMostMs + reservationMsOf(first.id) } };
}

/**
 * The waiters to wake when a key is freed: the first now, and the second after the reservation, in case the
 * first is dead.
 */
export function toWake(
  queue: StoredQueue | undefined,
): readonly { readonly id: string; readonly inMs: number }[] {
  if (queue?.reserved === undefined) return [];
  const [second] = queue.waiting;
  const first = { id: queue.reserved.id, inMs: 0 };
  return second === undefined ? [first] : [first, { id: second.id, inMs: reservationMsOf(first.id) }];
}

function inOrder(a: StoredTicket, b: StoredTicket): number {
  if (a.since !== b.since) return a.since < b.since ? -1 : 1;
  return a.id < b.id ? -1 : 1;
}
