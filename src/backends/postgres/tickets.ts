/**
 * A key's wait queue as the table stores it: an array of fixed-width texts, which SQL can slice and sort.
 *
 * ```text
 * 1                    22               39                  59
 * 00001798000000000000 0001798000005000 ql_0123456789abcdef|42
 * since (µs)           until (ms)       channel             ticket id
 *                                       └───────── address ─────────┘
 * ```
 */
import { toWake, MAX_QUEUE, type StoredQueue, type StoredTicket } from "../../core/protocol/key-queue.js";

const SINCE_DIGITS = 20;
const UNTIL_DIGITS = 16;
/** "ql_" and 16 hex digits. */
const CHANNEL_LENGTH = 19;
/** Positions count from 1, as in SQL's `substr`, and fields are separated by one character. */
const UNTIL_AT = 1 + SINCE_DIGITS + 1;
const ADDRESS_AT = UNTIL_AT + UNTIL_DIGITS + 1;

export const ADDRESS_LAYOUT: Readonly<Record<"channelLength" | "idAt", number>> = {
  channelLength: CHANNEL_LENGTH,
  idAt: 1 + CHANNEL_LENGTH + 1,
};

export const TICKET_LAYOUT: Readonly<
  Record<"sinceDigits" | "untilDigits" | "untilAt" | "addressAt" | "idAt", number>
> = {
  sinceDigits: SINCE_DIGITS,
  untilDigits: UNTIL_DIGITS,
  untilAt: UNTIL_AT,
  addressAt: ADDRESS_AT,
  idAt: ADDRESS_AT + CHANNEL_LENGTH + 1,
};

const TICKET = /^(\d{20}) (\d{16}) (.*)$/s;
const ADDRESS = /^(ql_[0-9a-f]{16})\|(.*)$/s;
const ID = /^(.*)\|(ql_[0-9a-f]{16})$/s;

/**
 * The session's name for a waiter. The ticket id comes first, so that all backends break ties in the same
 * way.
 */
export function waiterId(ticketId: string, channel: string): string {
  return `${ticketId}|${channel}`;
}

export function ticketIdOf(waiter: string): string {
  return waiter.replace(ID, "$1");
}

export function addressOf(waiter: string): string {
  return waiter.replace(ID, "$2|$1");
}

export function waiterAt(address: string): string {
  return address.replace(ADDRESS, "$2|$1");
}

export function formatTickets(waiting: readonly StoredTicket[] = []): readonly string[] | null {
  if (waiting.length === 0) return null;
  return waiting.map(({ id, since, until }) =>
    [
      since.toString().padStart(SINCE_DIGITS, "0"),
      `${Math.ceil(until)}`.padStart(UNTIL_DIGITS, "0"),
      addressOf(id),
    ].join(" "),
  );
}

/** Skips malformed tickets. The wait queue is best effort, and must not make a lock operation fail. */
export function parseTickets(json: string | null): readonly StoredTicket[] {
  const texts = JSON.parse(json ?? "[]") as readonly unknown[];
  return texts.slice(0, MAX_QUEUE).flatMap((text) => {
    const [, since, until, address] = TICKET.exec(typeof text === "string" ? text : "") ?? [];
    if (since === undefined || address === undefined || !ADDRESS.test(address)) return [];
    return [{ id: waiterAt(address), since: BigInt(since), until: Number(until) }];
  });
}

/** The notifications for the first two waiters of a free key. */
export function notificationsFor(
  queue: StoredQueue | undefined,
): readonly [channels: string[], messages: string[]] {
  const notifications = toWake(queue).flatMap(({ id, inMs }) => {
    const [, ticket, channel] = ID.exec(id) ?? [];
    return ticket === undefined || channel === undefined ? [] : [{ channel, message: `${ticket} ${inMs}` }];
  });
  return [notifications.map(({ channel }) => channel), notifications.map(({ message }) => message)];
}
