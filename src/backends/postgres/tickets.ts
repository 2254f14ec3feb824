/**
 * The wait queue of a key as the table stores it: an array of texts "since until address" with fixed
 * positions. An address is "channel|ticket": the channel to notify, and the ticket to name.
 */
import { toWake, MAX_QUEUE, type StoredQueue, type StoredTicket } from "../../protocol/key-queue.js";

const TICKET = /^(\d{20}) (\d{16}) (.*)$/s;
const ADDRESS = /^(ql_[0-9a-f]{16})\|(.*)$/s;
const ID = /^(.*)\|(ql_[0-9a-f]{16})$/s;

/** The ticket comes first, so that all backends put waiters of the same instant into the same order. */
export function waiterId(ticketId: string, channel: string): string {
  return `${ticketId}|${channel}`;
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
    [since.toString().padStart(20, "0"), `${Math.ceil(until)}`.padStart(16, "0"), addressOf(id)].join(" "),
  );
}

/** Skips malformed tickets: the order of waiters is advice, and must not make a lock fail. */
export function parseTickets(json: string | null): readonly StoredTicket[] {
  const texts = JSON.parse(json ?? "[]") as readonly unknown[];
  return texts.slice(0, MAX_QUEUE).flatMap((text) => {
    const [, since, until, address] = TICKET.exec(typeof text === "string" ? text : "") ?? [];
    if (since === undefined || address === undefined || !ADDRESS.test(address)) return [];
    return [{ id: waiterAt(address), since: BigInt(since), until: Number(until) }];
  });
}

/** The notifications for the first two waiters of a free key. */
export function callsFor(queue: StoredQueue | undefined): readonly [channels: string[], messages: string[]] {
  const calls = toWake(queue).flatMap(({ id, inMs }) => {
    const [, ticket, channel] = ID.exec(id) ?? [];
    return ticket === undefined || channel === undefined ? [] : [{ channel, message: `${ticket} ${inMs}` }];
  });
  return [calls.map(({ channel }) => channel), calls.map(({ message }) => message)];
}
