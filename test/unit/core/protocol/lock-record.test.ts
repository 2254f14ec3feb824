import { describe, expect, test } from "vitest";
import {
  acquireKey,
  extendKey,
  forceReleaseKey,
  isExpired,
  withoutExpired,
  raiseCounter,
  EMPTY_RECORD,
  releaseKey,
  type LockRecord,
  type RecordContext,
} from "../../../../src/core/protocol/lock-record.js";
import { MAX_FENCE } from "../../../../src/core/protocol/token.js";

/** A clock with a resolution of ten milliseconds, so that its lower and upper bounds differ. */
const NOW: RecordContext = { now: { atLeastMs: 1_000, atMostMs: 1_010 }, retentionMs: 500, wallMs: 5_000 };
const RETAIN_UNTIL = 1_510;
/** The retention counts from the expiry of a lock that was just written. */
const RETAIN_AFTER_LOCK = 1_610;

const LIVE: LockRecord = {
  lock: { owner: "a", fence: 7n, expiresAt: 1_001 },
  counter: 9n,
  retainUntil: 1_400,
};
const ENDED: LockRecord = { ...LIVE, lock: { owner: "a", fence: 7n, expiresAt: 1_000 } };
const FREE: LockRecord = { lock: undefined, counter: 9n, retainUntil: 1_400 };

describe("the live part of a record", () => {
  test("is empty if nothing is stored", () => {
    expect(withoutExpired(undefined, NOW.now)).toBe(EMPTY_RECORD);
    expect(EMPTY_RECORD).toEqual({ lock: undefined, counter: 0n, retainUntil: 0 });
  });

  test("is the lock until it expires, and only the counter afterwards", () => {
    expect(withoutExpired(LIVE, NOW.now)).toBe(LIVE);
    expect(withoutExpired(ENDED, NOW.now)).toEqual(FREE);
    expect(withoutExpired(FREE, NOW.now)).toBe(FREE);
  });

  test("is empty once retention has expired, unless a lock is still live", () => {
    expect(withoutExpired({ ...FREE, retainUntil: 1_000 }, NOW.now)).toBe(EMPTY_RECORD);
    expect(withoutExpired({ ...ENDED, retainUntil: 1_000 }, NOW.now)).toBe(EMPTY_RECORD);
    expect(withoutExpired({ ...FREE, retainUntil: 1_001 }, NOW.now).counter).toBe(9n);
    const outlived = { ...LIVE, retainUntil: 1 };
    expect(withoutExpired(outlived, NOW.now)).toBe(outlived);
  });

  test("decides whether it may be deleted", () => {
    expect(isExpired({ ...FREE, retainUntil: 1_000 }, NOW.now)).toBe(true);
    expect(isExpired(FREE, NOW.now)).toBe(false);
    expect(isExpired({ ...LIVE, retainUntil: 1 }, NOW.now)).toBe(false);
  });
});

describe("an acquire", () => {
  const request = { owner: "b", ttlMs: 100, proposal: 4n };

  test("is granted if no lock is live, counts from the clock's upper bound, and advances the counter", () => {
    expect(acquireKey(ENDED, request, NOW)).toEqual({
      answer: { kind: "granted", fence: 10n },
      next: {
        lock: { owner: "b", fence: 10n, expiresAt: 1_110 },
        counter: 10n,
        retainUntil: RETAIN_AFTER_LOCK,
      },
    });
    expect(acquireKey(undefined, request, NOW).answer).toEqual({ kind: "granted", fence: 4n });
  });

  test("is refused while another's lock lives, and changes nothing", () => {
    expect(acquireKey(LIVE, request, NOW)).toEqual({
      answer: { kind: "held", remainingMs: 1, holderFence: 7n },
      next: undefined,
    });
  });

  test("that comes twice is granted the same fence, and changes nothing", () => {
    expect(acquireKey(LIVE, { ...request, owner: "a" }, NOW)).toEqual({
      answer: { kind: "granted", fence: 7n },
      next: undefined,
    });
  });

  test("is not granted where the counter is full", () => {
    expect(acquireKey({ ...FREE, counter: MAX_FENCE }, request, NOW)).toEqual({
      answer: { kind: "counter-full" },
      next: undefined,
    });
  });
});

describe("a raise", () => {
  const request = { owner: "a", fence: 7n, token: 12n, ttlMs: 0, mayHeal: false, quarantined: false };

  test("raises the counter where the lock of this owner and fence lives, and leaves the lock alone", () => {
    expect(extendKey(LIVE, request, NOW)).toEqual({
      answer: "extended",
      next: { lock: LIVE.lock, counter: 12n, retainUntil: RETAIN_UNTIL },
    });
    expect(extendKey(LIVE, { ...request, token: 3n }, NOW).next?.counter).toBe(9n);
  });

  test("is refused everywhere else, and changes nothing", () => {
    const refused = { answer: "not-owner", next: undefined };
    expect(extendKey(ENDED, request, NOW)).toEqual(refused);
    expect(extendKey(FREE, request, NOW)).toEqual(refused);
    expect(extendKey(LIVE, { ...request, owner: "b" }, NOW)).toEqual(refused);
    expect(extendKey(LIVE, { ...request, fence: 8n }, NOW)).toEqual(refused);
  });
});

describe("an extend", () => {
  const request = { owner: "a", ttlMs: 100, token: 12n, mayHeal: false, quarantined: false };

  test("moves the expiry forward from the clock's upper bound, and raises the counter", () => {
    expect(extendKey(LIVE, request, NOW)).toEqual({
      answer: "extended",
      next: {
        lock: { owner: "a", fence: 7n, expiresAt: 1_110 },
        counter: 12n,
        retainUntil: RETAIN_AFTER_LOCK,
      },
    });
  });

  test("never lowers the expiry or the counter", () => {
    const long: LockRecord = { ...LIVE, lock: { owner: "a", fence: 7n, expiresAt: 5_000 } };
    const { next } = extendKey(long, { ...request, token: 1n }, NOW);
    expect([next?.lock?.expiresAt, next?.counter]).toEqual([5_000, 9n]);
  });

  test("extends an existing lock on a quarantined backend, but does not recreate one", () => {
    expect(extendKey(LIVE, { ...request, quarantined: true }, NOW).answer).toBe("extended");
    const silent = { answer: "quarantined", next: undefined };
    expect(extendKey(FREE, { ...request, mayHeal: true, quarantined: true }, NOW)).toEqual(silent);
    expect(extendKey(LIVE, { ...request, owner: "b", quarantined: true }, NOW)).toEqual(silent);
  });

  test("recreates a missing lock if allowed, with a fence that no later grant falls below", () => {
    expect(extendKey(ENDED, { ...request, mayHeal: true }, NOW)).toEqual({
      answer: "recreated",
      next: {
        lock: { owner: "a", fence: 12n, expiresAt: 1_110 },
        counter: 12n,
        retainUntil: RETAIN_AFTER_LOCK,
      },
    });
  });

  test("is denied where it may not heal, or another's lock lives", () => {
    const denied = { answer: "not-owner", next: undefined };
    expect(extendKey(FREE, request, NOW)).toEqual(denied);
    expect(extendKey(LIVE, { ...request, owner: "b", mayHeal: true }, NOW)).toEqual(denied);
  });
});

describe("what ends a lock", () => {
  test("is its owner's release; the counter stays", () => {
    const next = { lock: undefined, counter: 9n, retainUntil: RETAIN_UNTIL };
    expect(releaseKey(LIVE, { owner: "a" }, NOW)).toEqual({ answer: "released", next });
    for (const stored of [ENDED, FREE, undefined]) {
      expect(releaseKey(stored, { owner: "a" }, NOW)).toEqual({ answer: "not-owner", next: undefined });
    }
    expect(releaseKey(LIVE, { owner: "b" }, NOW)).toEqual({ answer: "not-owner", next: undefined });
  });

  test("is a forced release, regardless of the owner; the counter stays", () => {
    const next = { lock: undefined, counter: 9n, retainUntil: RETAIN_UNTIL };
    expect(forceReleaseKey(LIVE, NOW)).toEqual({ answer: true, next });
    expect(forceReleaseKey(ENDED, NOW)).toEqual({ answer: false, next: undefined });
  });
});

describe("a raised counter", () => {
  test("raises the counter and never lowers it, and leaves the lock alone", () => {
    expect(raiseCounter(LIVE, 20n, NOW)).toEqual({
      answer: 20n,
      next: { lock: LIVE.lock, counter: 20n, retainUntil: RETAIN_UNTIL },
    });
    expect(raiseCounter(LIVE, 2n, NOW).answer).toBe(9n);
    expect(raiseCounter(undefined, 2n, NOW).next).toEqual({
      lock: undefined,
      counter: 2n,
      retainUntil: RETAIN_UNTIL,
    });
  });
});

describe("a counter that is ahead of the wall clock", () => {
  test("stays until the clock has passed it by the retention, whatever writes it", () => {
    const token = 65_000_000n;
    const raised = raiseCounter(undefined, token, NOW).next;
    const granted = acquireKey(raised, { owner: "a", ttlMs: 100, proposal: 1n }, NOW).next;
    const extension = { owner: "a", ttlMs: 100, token, mayHeal: false, quarantined: false };
    const later = [
      extendKey(granted, extension, NOW),
      releaseKey(granted, { owner: "a" }, NOW),
      forceReleaseKey(granted, NOW),
    ];
    for (const record of [raised, granted, ...later.map(({ next }) => next)]) {
      expect(record?.retainUntil).toBeCloseTo(RETAIN_UNTIL + 60_000, 1);
    }
  });
});

describe("a lock from before the clock was set back", () => {
  const request = { owner: "b", ttlMs: 100, proposal: 1n };
  const context = { ...NOW, maxLockMs: 200 };
  const lockedBy = (owner: string): LockRecord => ({
    ...LIVE,
    lock: { owner, fence: 7n, expiresAt: 99_000 },
  });

  test.each([
    ["a", 1_210],
    ["a~5000", 6_210],
  ])("is shortened to the longest time that the owner %s can have left", (owner, expiresAt) => {
    expect(acquireKey(lockedBy(owner), request, context)).toEqual({
      answer: { kind: "held", remainingMs: expiresAt - 1_000, holderFence: 7n },
      next: { ...LIVE, lock: { owner, fence: 7n, expiresAt } },
      isBestEffort: true,
    });
  });

  test("is shortened in the same write that adds the waiter", () => {
    const ticket = { id: "1", since: 1n, waitsMs: 500 };
    expect(acquireKey(lockedBy("a"), { ...request, ticket }, context).next).toMatchObject({
      lock: { expiresAt: 1_210 },
      queue: { waiting: [{ id: "1" }] },
    });
  });
});

test.each([
  [true, true, "recreated"],
  [true, false, "quarantined"],
  [false, true, "quarantined"],
])(
  "in a quarantine, an extension with mayHeal %s and mayRestoreLocks %s is answered with %s",
  (mayHeal, mayRestoreLocks, answer) => {
    const request = { owner: "a", ttlMs: 100, token: 9n, quarantined: true, mayHeal, mayRestoreLocks };
    expect(extendKey(FREE, request, NOW).answer).toBe(answer);
  },
);
