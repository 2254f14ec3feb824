/**
 * Checks the wait queues of the backends against a simple model:
 *
 * - A freed key is briefly reserved for the first waiter, and for no one else.
 * - The first two waiters are called, and no waiter is called without a reason.
 * - A waiter that leaves does not affect another waiter's position.
 *
 * The checker sees only requests and replies, and allows for clock drift when it compares times.
 */
import { reservationMsOf, SHORT_MS } from "../../../src/core/protocol/key-queue.js";
import type { History, QueueRecord, Violation } from "../history.js";

interface QueuedWaiter {
  readonly who: string;
  readonly since: bigint;
  /** The waiter is certainly queued until this time. */
  readonly untilMs: number;
  /** The waiter is certainly gone after this time. */
  readonly goneMs: number;
}

/** The wait queue of one key in one incarnation of a backend. */
interface Queue {
  readonly waiters: Map<string, QueuedWaiter>;
  /** The waiter that the key is reserved for, and since when. */
  reservation: { readonly who: string; readonly fromMs: number } | undefined;
}

type Called = Extract<QueueRecord, { readonly kind: "called" }>;
type Asked = Extract<QueueRecord, { readonly kind: "asked" }>;

/** The length of a waiter's reservation. `who` is its connection and its ticket's id. */
function lengthMs({ who }: { readonly who: string }): number {
  return reservationMsOf(who.slice(who.lastIndexOf(" ") + 1));
}

export function checkQueue(history: History): readonly Violation[] {
  if (!history.assumptions.expiryByClock) return [];
  const { driftPpm, grainMs } = history.queueBounds;
  const rho = driftPpm / 1e6;
  const violations: Violation[] = [];
  const queues = new Map<string, Queue>();
  const calls = callsByEvent(history.queue);

  function isSurelyWithin(ms: number, passedMs: number): boolean {
    return passedMs * (1 + rho) + grainMs < ms;
  }

  function isSurelyPast(ms: number, passedMs: number): boolean {
    return passedMs * (1 - rho) - grainMs > ms;
  }

  function found(record: QueueRecord, what: string): void {
    violations.push({
      checker: "queue",
      promise: "wait queue",
      what: `${record.incarnation} at ${record.atMs.toFixed(3)} ms: ${what}`,
    });
  }

  function queueOf(incarnation: string, key: string): Queue {
    const name = `${incarnation} ${key}`;
    const queue = queues.get(name) ?? { waiters: new Map<string, QueuedWaiter>(), reservation: undefined };
    queues.set(name, queue);
    return queue;
  }

  function freed(record: QueueRecord, queue: Queue, fromMs: number = record.atMs): void {
    const heard = calls.get(eventOf(record)) ?? [];
    calls.delete(eventOf(record));
    const queued = [...queue.waiters.values()];
    const sure = queued.filter(({ untilMs }) => record.atMs < untilMs);
    const [first, second, ...more] = heard;
    if (first === undefined) {
      queue.reservation = undefined;
      if (sure[0] !== undefined) found(record, `a key became free, and ${sure[0].who} was not called`);
      return;
    }
    if (more.length > 0) found(record, `${heard.length} waiters were called for one key`);
    const next = isNext(queue, { call: first, sure, fromMs });
    if (next !== undefined) found(record, next);
    queue.waiters.delete(first.who);
    queue.reservation = { who: first.who, fromMs };
    const rest = sure.filter(({ who }) => who !== first.who);
    if (first.inMs !== 0) found(record, `${first.who} was called for a key that is free only later`);
    if (second === undefined) {
      if (rest[0] !== undefined) found(record, `${rest[0].who} was not notified of its turn`);
      return;
    }
    const then = isNext(queue, { call: second, sure: rest, fromMs });
    if (then !== undefined) found(record, then);
    if (second.inMs < 1 || second.inMs > lengthMs(first)) {
      found(record, `${second.who} was asked to retry in ${second.inMs} ms`);
    }
  }

  /** Checks that the called waiter was at the head of the queue at `fromMs`, when it was chosen. */
  function isNext(
    queue: Queue,
    {
      call,
      sure,
      fromMs,
    }: { readonly call: Called; readonly sure: readonly QueuedWaiter[]; readonly fromMs: number },
  ): string | undefined {
    const waiter = queue.waiters.get(call.who);
    if (waiter === undefined) return `${call.who} was called, but is not in the queue`;
    if (fromMs > waiter.goneMs) {
      return `${call.who} was called, whose wait was over`;
    }
    const ahead = sure.find(({ since }) => since < waiter.since);
    return ahead === undefined ? undefined : `${call.who} was called, though ${ahead.who} had come before`;
  }

  function asked(record: Asked, queue: Queue): void {
    const { who, key, answer, atMs, remainingMs } = record;
    const { reservation } = queue;
    const mine = who !== undefined && reservation?.who === who;
    if (answer === "reserved") {
      if (reservation === undefined || mine)
        found(record, `${key} was not reserved for another waiter when ${who ?? "a client"} asked`);
      else if (
        isSurelyPast(lengthMs(reservation), atMs - reservation.fromMs) ||
        remainingMs > lengthMs(reservation)
      ) {
        found(
          record,
          `${key} is reserved for ${reservation.who} since ${reservation.fromMs.toFixed(3)} ms, for another ${remainingMs.toFixed(0)} ms`,
        );
      }
    } else if (answer === "granted" && reservation !== undefined && !mine) {
      if (isSurelyWithin(lengthMs(reservation), atMs - reservation.fromMs)) {
        found(
          record,
          `${key} was granted to ${who ?? "a client"}, though it was reserved for ${reservation.who}`,
        );
      }
      queue.reservation = undefined;
    }
    if (who === undefined) return;
    if (answer === "granted") {
      queue.waiters.delete(who);
      if (mine) queue.reservation = undefined;
    } else {
      queue.waiters.set(who, waiters(record, who, queue.waiters.get(who)));
    }
  }

  /**
   * A waiter that asks again keeps its position. It stays until the last deadline it gave, or up to
   * {@link SHORT_MS} less, but never for less time than before.
   */
  function waiters(
    { since, waitsMs, atMs }: Pick<Asked, "since" | "waitsMs" | "atMs">,
    who: string,
    before: QueuedWaiter | undefined,
  ): QueuedWaiter {
    const shortMs = before === undefined ? 0 : SHORT_MS;
    return {
      who,
      since: before?.since ?? since,
      untilMs: Math.max(before?.untilMs ?? 0, atMs + (waitsMs - shortMs - grainMs) / (1 + rho)),
      goneMs: Math.max(before?.goneMs ?? 0, atMs + (waitsMs + grainMs) / (1 - rho)),
    };
  }

  function left(record: Extract<QueueRecord, { readonly kind: "left" }>, queue: Queue): void {
    queue.waiters.delete(record.who);
    const passedMs = queue.reservation === undefined ? 0 : record.atMs - queue.reservation.fromMs;
    if (queue.reservation?.who !== record.who) return;
    queue.reservation = undefined;
    // It was its turn: the key is free for the next one.
    if (isSurelyWithin(lengthMs(record), passedMs) || calls.has(eventOf(record))) freed(record, queue);
  }

  for (const record of history.queue) {
    if (record.kind === "called") continue;
    const queue = queueOf(record.incarnation, record.key);
    switch (record.kind) {
      case "freed":
        if (record.back !== undefined) {
          const { who } = record.back;
          queue.waiters.set(who, waiters({ atMs: record.atMs, ...record.back }, who, queue.waiters.get(who)));
        }
        freed(record, queue, record.readAtMs);
        break;
      case "left":
        left(record, queue);
        break;
      case "asked":
        asked(record, queue);
        break;
      case "created":
        // A holder may restore its lock on a reserved key.
        if (queue.reservation?.who === record.who || record.isRestored) queue.reservation = undefined;
        else if (
          queue.reservation !== undefined &&
          isSurelyWithin(lengthMs(queue.reservation), record.atMs - queue.reservation.fromMs)
        ) {
          found(
            record,
            `the lock of ${record.key} was created, though it was reserved for ${queue.reservation.who}`,
          );
        }
        if (!record.stands) queue.waiters.delete(record.who);
    }
  }
  for (const [first] of calls.values()) {
    if (first !== undefined) found(first, `${first.who} was called, though nothing became free`);
  }
  return violations;
}

/** A backend executes one request in an event, and may call before or after its answer. */
function callsByEvent(records: readonly QueueRecord[]): Map<string, Called[]> {
  const calls = new Map<string, Called[]>();
  for (const record of records) {
    if (record.kind !== "called") continue;
    const event = eventOf(record);
    calls.set(event, [...(calls.get(event) ?? []), record]);
  }
  return calls;
}

function eventOf({ incarnation, event }: QueueRecord): string {
  return `${incarnation} ${event}`;
}
