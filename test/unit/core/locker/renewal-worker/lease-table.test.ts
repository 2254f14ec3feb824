import { expect, onTestFinished, test, vi } from "vitest";
import { LeaseTable, type RenewedLease } from "../../../../../src/core/locker/renewal-worker/lease-table.js";
import { instant } from "../../../../../src/core/protocol/time.js";

const LOCKER = 7;
const LEASE: RenewedLease = {
  key: "job",
  owner: "0123456789abcdef:web%201",
  token: 1_796_000_000_000_000n,
  ttlMs: 10_000,
  maxBlockMs: 600_000,
};

/** Both threads' views of the same memory. */
function createTables(): { readonly first: LeaseTable; readonly second: LeaseTable } {
  const first = new LeaseTable();
  return { first, second: new LeaseTable(first.memory) };
}

test.each(["job", "a key with spaces", "two\nlines", "café ☕ 鍵", "é".repeat(256)])(
  "the other thread reads the lease of %j",
  (key) => {
    const { first, second } = createTables();
    first.add(LOCKER, { ...LEASE, key }, instant(5_000.7));
    expect([...second.held(instant(0))]).toEqual([
      { ...LEASE, locker: LOCKER, key, slot: 0, sequence: expect.any(Number) as number, validUntil: 5_000.7 },
    ]);
    expect([...second.held(instant(5_000.7))]).toEqual([]);
  },
);

test("the other thread reads all leases of a process, each with its own key and expiry", () => {
  const { first, second } = createTables();
  for (const [i, key] of ["one", "two", "three"].entries()) {
    first.add(LOCKER, { ...LEASE, key }, instant(1_000 + i));
  }
  const found = [...second.held(instant(0))].map(({ key, validUntil }) => [key, validUntil]);
  expect(found).toEqual([
    ["one", 1_000],
    ["two", 1_001],
    ["three", 1_002],
  ]);
});

test("both threads can extend a lease", () => {
  const { first, second } = createTables();
  const shared = first.add(LOCKER, LEASE, instant(1_000));
  const [found] = second.held(instant(0));
  expect(second.extendFromWorker(found!, instant(2_000))).toBe(true);
  expect(shared?.validUntil).toBe(2_000);
  expect(second.extendFromWorker(found!, instant(3_000))).toBe(false);
  shared!.validUntil = instant(4_000);
  expect([...second.held(instant(0))]).toMatchObject([{ validUntil: 4_000 }]);
});

test("extending a lease that is over does not affect the next lease in its slot", () => {
  const { first, second } = createTables();
  first.add(LOCKER, LEASE, instant(1_000))?.leave();
  const before = first.add(LOCKER, LEASE, instant(1_000));
  const [found] = second.held(instant(0));
  before?.leave();
  expect([...second.held(instant(0))]).toEqual([]);
  const next = first.add(LOCKER, { ...LEASE, key: "other" }, instant(1_000));
  expect(second.extendFromWorker(found!, instant(9_000))).toBe(false);
  expect(next?.validUntil).toBe(1_000);
});

test("a lease whose slot is reused while the other thread reads it is not reported", () => {
  const { first, second } = createTables();
  const before = first.add(LOCKER, LEASE, instant(1_000));
  vi.spyOn(second, "expiryOf").mockImplementationOnce(() => {
    before?.leave();
    first.add(LOCKER, { ...LEASE, key: "other" }, instant(1));
    return instant(1_000);
  });
  expect([...second.held(instant(500))]).toEqual([]);
});

test("leases beyond the number of slots are not shared", () => {
  const { first } = createTables();
  const all = Array.from({ length: 1_025 }, () => first.add(LOCKER, LEASE, instant(1)));
  expect(all.filter((each) => each === undefined)).toHaveLength(1);
  expect(first.size).toBe(1_024);
  all[3]?.leave();
  expect(first.size).toBe(1_023);
  expect(first.add(LOCKER, LEASE, instant(1))).toBeDefined();
});

test("a lease whose texts are too long is not shared", () => {
  const { first } = createTables();
  expect(first.add(LOCKER, { ...LEASE, key: "é".repeat(512) }, instant(1))).toBeUndefined();
});

test("the other thread only goes to sleep if every slot is free", () => {
  const wait = vi.spyOn(Atomics, "wait").mockReturnValue("ok");
  onTestFinished(() => wait.mockRestore());
  const { first, second } = createTables();
  for (const lease of [1, 2].map(() => first.add(LOCKER, LEASE, instant(1)))) {
    second.waitForLease();
    expect(wait).not.toHaveBeenCalled();
    lease?.leave();
  }
  second.waitForLease();
  expect(wait).toHaveBeenCalledOnce();
});
