import { describe, expect, test } from "vitest";
import {
  reservedForNext,
  toWake,
  withTicket,
  MAX_QUEUE,
  RESERVATION_MS,
  reservationMsOf,
  ticketId,
  reservedMs,
  reservedNow,
  SHORT_MS,
  withoutTicket,
  MAX_RESERVED_MS,
  waitingNow,
  type StoredQueue,
} from "../../../../src/core/protocol/key-queue.js";
import {
  acquireKey,
  extendKey,
  forceReleaseKey,
  leaveKey,
  raiseCounter,
  releaseKey,
  type LockRecord,
  type RecordContext,
} from "../../../../src/core/protocol/lock-record.js";

/** A clock with a resolution of ten milliseconds, so that its lower and upper bounds differ. */
const NOW: RecordContext = { now: { atLeastMs: 1_000, atMostMs: 1_010 }, retentionMs: 500, wallMs: 5_000 };
const RAISE = { fence: 7n, token: 9n, ttlMs: 0, mayHeal: false, quarantined: false };
const RESERVED_UNTIL = 1_010 + RESERVATION_MS;

const A = { id: "a", since: 1n, until: 9_000 };
const B = { id: "b", since: 2n, until: 9_000 };
const GONE = { id: "gone", since: 0n, until: 1_000 };

const lineOf = (...waiting: StoredQueue["waiting"]): StoredQueue => ({ waiting, reserved: undefined });
const reservedFor = (id: string, until = RESERVED_UNTIL): StoredQueue => ({
  waiting: [],
  reserved: { id, until },
});

describe("a wait queue", () => {
  test("is ordered by when each wait started, with ties broken by name", () => {
    const one = withTicket(undefined, { id: "b", since: 2n, waitsMs: 50 }, NOW.now);
    expect(one).toEqual(lineOf({ id: "b", since: 2n, until: 1_060 }));
    const two = withTicket(one, { id: "c", since: 1n, waitsMs: 50 }, NOW.now);
    const three = withTicket(two, { id: "a", since: 2n, waitsMs: 50 }, NOW.now);
    expect(three?.waiting.map(({ id }) => id)).toEqual(["c", "a", "b"]);
  });

  test("is unchanged if a ticket is queued for long enough, and otherwise updates the ticket's deadline", () => {
    const line = lineOf(A, B);
    expect(withTicket(line, { id: "a", since: 1n, waitsMs: 7_990 + SHORT_MS }, NOW.now)).toBe(line);
    expect(withTicket(line, { id: "a", since: 1n, waitsMs: 7_990 }, NOW.now)).toBe(line);
    const longer = withTicket(line, { id: "a", since: 1n, waitsMs: 7_991 + SHORT_MS }, NOW.now);
    expect(longer).toEqual(lineOf({ ...A, until: 9_001 + SHORT_MS }, B));
  });

  test("drops expired tickets, and does not exceed its capacity", () => {
    expect(withTicket(lineOf(GONE, B), { id: "a", since: 1n, waitsMs: 7_990 }, NOW.now)).toEqual(
      lineOf(A, B),
    );
    const full = lineOf(
      ...Array.from({ length: MAX_QUEUE }, (_, i) => ({ id: `w${i}`, since: 5n, until: 9_000 })),
    );
    expect(withTicket(full, { id: "a", since: 6n, waitsMs: 50 }, NOW.now)).toBe(full);
    const withEarlier = withTicket(full, { id: "a", since: 1n, waitsMs: 50 }, NOW.now)?.waiting;
    expect([withEarlier?.[0]?.id, withEarlier?.length]).toEqual(["a", MAX_QUEUE]);
    const one = lineOf(...full.waiting.slice(1), GONE);
    expect(withTicket(one, { id: "a", since: 1n, waitsMs: 50 }, NOW.now)?.waiting[0]?.id).toBe("a");
  });

  test("reserves a free key for the first live waiter, and calls the first two", () => {
    const next = reservedForNext(lineOf(GONE, A, B), NOW.now);
    expect(next).toEqual({ waiting: [B], reserved: { id: "a", until: RESERVED_UNTIL } });
    expect(toWake(next)).toEqual([
      { id: "a", inMs: 0 },
      { id: "b", inMs: RESERVATION_MS },
    ]);
    expect(toWake(reservedForNext(lineOf(B), NOW.now))).toEqual([{ id: "b", inMs: 0 }]);
    expect(reservedForNext(lineOf(GONE), NOW.now)).toBeUndefined();
    expect(reservedForNext(undefined, NOW.now)).toBeUndefined();
    expect(toWake(undefined)).toEqual([]);
    expect(toWake(lineOf(A))).toEqual([]);
  });

  test("removes a ticket together with its position and its reservation", () => {
    expect(withoutTicket(lineOf(A, B), "a")).toEqual(lineOf(B));
    expect(withoutTicket(reservedFor("a"), "a")).toBeUndefined();
    expect(withoutTicket(reservedFor("a"), "b")).toEqual(reservedFor("a"));
    expect(withoutTicket(undefined, "a")).toBeUndefined();
  });
});

describe("a reservation", () => {
  test("expires by the backend's clock", () => {
    expect(reservedNow(reservedFor("a", 1_001), NOW.now)).toEqual({ id: "a", until: 1_001 });
    expect(reservedNow(reservedFor("a", 1_000), NOW.now)).toBeUndefined();
    expect(reservedNow(lineOf(A), NOW.now)).toBeUndefined();
  });

  test("is never reported as longer than a reservation can be, however coarse the clock", () => {
    expect(reservedMs({ id: "a", until: 1_040 }, NOW.now)).toBe(40);
    expect(reservedMs({ id: "a", until: 99_000 }, NOW.now)).toBe(RESERVATION_MS);
  });
});

const LOCK = { owner: "o", fence: 7n, expiresAt: 5_000 };
const kept = (more: Partial<LockRecord>): LockRecord => ({
  lock: undefined,
  counter: 9n,
  retainUntil: 9_000,
  ...more,
});
const asks = (owner: string, id?: string) => ({
  owner,
  ttlMs: 100,
  proposal: 20n,
  ticket: id === undefined ? undefined : { id, since: 1n, waitsMs: 7_990 },
});

describe("a key with a wait queue", () => {
  test("is refused while locked, and queues the ticket without changing anything else", () => {
    const step = acquireKey(kept({ lock: LOCK, queue: lineOf(B) }), asks("p", "a"), NOW);
    expect(step).toEqual({
      answer: { kind: "held", remainingMs: 4_000, holderFence: 7n },
      next: kept({ lock: LOCK, queue: lineOf(A, B) }),
      isBestEffort: true,
    });
    const again = acquireKey(step.next, asks("p", "a"), NOW);
    expect(again).toEqual({ answer: step.answer, next: undefined });
    expect(acquireKey(kept({ lock: LOCK }), asks("p"), NOW).next).toBeUndefined();
  });

  test("is granted again to its owner, who is not queued", () => {
    const step = acquireKey(kept({ lock: LOCK }), asks("o", "a"), NOW);
    expect(step).toEqual({ answer: { kind: "granted", fence: 7n }, next: undefined });
  });

  test("dequeues its owner if an extension recreated the lock before the acquire arrived", () => {
    const step = acquireKey(kept({ lock: LOCK, queue: lineOf(A, B) }), asks("o", "a"), NOW);
    expect(step).toEqual({
      answer: { kind: "granted", fence: 7n },
      next: kept({ lock: LOCK, queue: lineOf(B) }),
      isBestEffort: true,
    });
  });

  test("is reserved for the first waiter on release: others are refused, and that ticket is granted and dequeued", () => {
    for (const { next } of [
      releaseKey(kept({ lock: LOCK, queue: lineOf(A, B) }), { owner: "o" }, NOW),
      forceReleaseKey(kept({ lock: LOCK, queue: lineOf(A, B) }), NOW),
    ]) {
      expect(next?.lock).toBeUndefined();
      const other = acquireKey(next, asks("p"), NOW);
      const remainingMs = RESERVATION_MS;
      expect(other).toEqual({ answer: { kind: "held", remainingMs, reserved: true }, next: undefined });
      const third = acquireKey(next, asks("p", "c"), NOW);
      expect(third.isBestEffort).toBe(true);
      expect(third.next?.queue?.waiting.map(({ id }) => id)).toEqual(["c", "b"]);
      expect(third.next?.queue?.reserved?.id).toBe("a");
      const { answer, next: granted } = acquireKey(next, asks("p", "a"), NOW);
      expect(answer).toEqual({ kind: "granted", fence: 20n });
      expect(granted?.queue).toEqual(lineOf(B));
    }
  });

  test("goes to the first client to ask if it is not reserved, and dequeues that client", () => {
    const ended = kept({ lock: { ...LOCK, expiresAt: 1_000 }, queue: lineOf(A, B) });
    expect(acquireKey(ended, asks("p", "a"), NOW).next?.queue).toEqual(lineOf(B));
    expect(acquireKey(ended, asks("p"), NOW).next?.queue).toEqual(lineOf(A, B));
  });

  test("queues the ticket of a release before it chooses the first waiter", () => {
    const ticket = { id: "a", since: 1n, waitsMs: 7_990 };
    const locked = kept({ lock: LOCK, queue: lineOf(B) });
    const first = releaseKey(locked, { owner: "o", ticket }, NOW);
    expect(first.answer).toBe("released");
    expect(first.next?.queue).toEqual({ waiting: [B], reserved: { id: "a", until: RESERVED_UNTIL } });
    const later = releaseKey(locked, { owner: "o", ticket: { ...ticket, since: 3n } }, NOW);
    expect(later.next?.queue).toEqual({
      waiting: [{ ...A, since: 3n }],
      reserved: { id: "b", until: RESERVED_UNTIL },
    });
    const other = releaseKey(locked, { owner: "p", ticket }, NOW);
    expect(other).toEqual({ answer: "not-owner", next: undefined });
  });

  test("is reserved for the ticket of a release if that ticket is first, however many others wait", () => {
    const others = Array.from({ length: MAX_QUEUE }, (_, i) => ({
      id: `w${i}`,
      since: BigInt(5 + i),
      until: 9_000,
    }));
    const locked = kept({ lock: LOCK, queue: lineOf(...others) });
    const ticket = { id: "a", since: 1n, waitsMs: 7_990 };
    const { next } = releaseKey(locked, { owner: "o", ticket }, NOW);
    expect(next?.queue).toEqual({ waiting: others, reserved: { id: "a", until: RESERVED_UNTIL } });
    const later = releaseKey(locked, { owner: "o", ticket: { ...ticket, since: 999n } }, NOW);
    expect(later.next?.queue?.waiting).toHaveLength(MAX_QUEUE);
    expect(later.next?.queue?.waiting.at(-1)?.id).toBe("a");
  });

  test("does not store an empty queue", () => {
    const { next } = releaseKey(kept({ lock: LOCK, queue: lineOf(A) }), { owner: "o" }, NOW);
    const granted = acquireKey(next, asks("p", "a"), NOW).next;
    expect(granted).toEqual({
      lock: { owner: "p", fence: 20n, expiresAt: 1_110 },
      counter: 20n,
      retainUntil: 1_610,
    });
    expect(releaseKey(granted, { owner: "p" }, NOW).next).toHaveProperty("queue", undefined);
  });

  test("is free for anyone once its lock or reservation expires, and keeps its waiters", () => {
    const ended = kept({ lock: { ...LOCK, expiresAt: 1_000 }, queue: lineOf(A, B) });
    expect(acquireKey(ended, asks("p"), NOW).next?.queue).toEqual(lineOf(A, B));
    const over = kept({ queue: { waiting: [B], reserved: { id: "a", until: 1_000 } } });
    expect(acquireKey(over, asks("p"), NOW).next?.queue).toEqual(lineOf(B));
  });

  test("counts as unlocked for a raise, an extension and a release while it is only reserved", () => {
    const reserved = kept({ queue: reservedFor("a") });
    expect(extendKey(reserved, { ...RAISE, owner: "a" }, NOW).answer).toBe("not-owner");
    const extend = { owner: "p", ttlMs: 100, token: 9n, mayHeal: true, quarantined: false };
    expect(extendKey(reserved, extend, NOW)).toMatchObject({
      answer: "recreated",
      next: { queue: undefined },
    });
    expect(releaseKey(reserved, { owner: "a" }, NOW).answer).toBe("not-owner");
    expect(forceReleaseKey(reserved, NOW)).toEqual({ answer: false, next: undefined });
  });

  test("keeps its queue through a raise, an extension, healing and a raised counter", () => {
    const queue = lineOf(A);
    const locked = kept({ lock: LOCK, queue });
    const extend = { owner: "o", ttlMs: 100, token: 9n, mayHeal: true, quarantined: false };
    expect(extendKey(locked, { ...RAISE, owner: "o" }, NOW).next?.queue).toBe(queue);
    expect(extendKey(locked, extend, NOW).next?.queue).toBe(queue);
    expect(extendKey(kept({ queue }), extend, NOW)).toMatchObject({ answer: "recreated", next: { queue } });
    expect(raiseCounter(locked, 30n, NOW).next?.queue).toBe(queue);
  });

  test("passes to the next waiter when the reserved one leaves; other waiters are just dequeued", () => {
    const queue = { waiting: [B], reserved: { id: "a", until: RESERVED_UNTIL } };
    expect(leaveKey(kept({ queue }), "a", NOW).next?.queue).toEqual(reservedFor("b"));
    expect(leaveKey(kept({ queue }), "b", NOW).next?.queue).toEqual(reservedFor("a"));
    expect(leaveKey(kept({ lock: LOCK, queue: lineOf(A, B) }), "a", NOW).next).toEqual(
      kept({ lock: LOCK, queue: lineOf(B) }),
    );
    expect(
      leaveKey(kept({ lock: LOCK, queue }), "a", NOW).next,
      "what is locked is kept for nobody",
    ).toBeUndefined();
    expect(leaveKey(kept({ queue }), "c", NOW).next).toBeUndefined();
    expect(leaveKey(undefined, "c", NOW).next).toBeUndefined();
  });
});

test("a reservation from before the clock was set back doesn't count", () => {
  const latest = NOW.now.atMostMs + MAX_RESERVED_MS;
  expect(reservedNow(reservedFor("a", latest), NOW.now)?.id).toBe("a");
  expect(reservedNow(reservedFor("a", latest + 1), NOW.now)).toBeUndefined();
});

test("only unexpired tickets count as waiting", () => {
  expect(waitingNow(lineOf(GONE, A, B), NOW.now)).toEqual({ tickets: 2, since: A.since });
  expect(waitingNow(undefined, NOW.now)).toBeUndefined();
});

test("the id breaks a tie, whichever ticket arrives first", () => {
  for (const [first, second] of ["ab", "ba"]) {
    const queue = withTicket(
      lineOf({ ...A, id: String(first) }),
      { id: String(second), since: A.since, waitsMs: 500 },
      NOW.now,
    );
    expect(queue?.waiting.map(({ id }) => id)).toEqual(["a", "b"]);
  }
});

test("a waiter leaves even if that can't be written", () => {
  const record = { lock: undefined, counter: 1n, retainUntil: 9_000, queue: lineOf(A) };
  expect(leaveKey(record, "a", NOW).isBestEffort).toBe(true);
});

test.for([
  [0, "5000000007", 100],
  [100, "5000000007", 100],
  [374.2, "500000000003757", 375],
  [1e6, "500000000099997", 9_999],
] as const)("a ticket that needs %d ms has the id %s, and gets %d ms", ([neededMs, id, reservationMs]) => {
  expect(ticketId(0.5, 7, neededMs)).toBe(id);
  expect(reservationMsOf(`${id}|channel`)).toBe(reservationMs);
});

test("no serial number is mistaken for the length of a reservation", () => {
  expect([1, 10_500, 9_000_000].map((serial) => reservationMsOf(ticketId(0, serial, 0)))).toEqual([
    100, 100, 100,
  ]);
});
