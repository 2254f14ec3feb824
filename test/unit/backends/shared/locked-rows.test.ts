import { expect, test, vi } from "vitest";
import { LockedRows } from "../../../../src/backends/shared/locked-rows.js";
import { BackendError } from "../../../../src/core/errors/errors.js";
import { fakeClock } from "../fake-clock.js";

const CHECK_FOR_MS = 10_000;
const KEYS = [Buffer.from("key")];

function setUp(lockWaitMs = 100) {
  const failIfLocked = vi.fn(async () => undefined);
  const rows = new LockedRows<undefined>({ failIfLocked, lockWaitMs: () => lockWaitMs });
  return {
    rows,
    advance: fakeClock(),
    async failWith(code: "BACKEND_TIMEOUT" | "BACKEND_DISCONNECTED"): Promise<void> {
      const error = new BackendError(code, { backend: "db", detail: "no reply" });
      await expect(rows.change(undefined, KEYS, () => Promise.reject(error))).rejects.toBe(error);
    },
    async checksFirst(): Promise<boolean> {
      failIfLocked.mockClear();
      await rows.change(undefined, KEYS, async () => undefined);
      return failIfLocked.mock.calls.length > 0;
    },
  };
}

test.each([
  [0, true],
  [CHECK_FOR_MS - 1, true],
  [CHECK_FOR_MS, false],
  [100 * CHECK_FOR_MS, false],
])("%i ms after a write has waited in vain, a write checks its rows first: %s", async (ms, checks) => {
  const { advance, failWith, checksFirst } = setUp();
  await failWith("BACKEND_TIMEOUT");
  advance(ms);
  expect(await checksFirst()).toBe(checks);
});

test("a failure during the checks doesn't prolong them, but a later one starts them again", async () => {
  const { advance, failWith, checksFirst } = setUp();
  await failWith("BACKEND_TIMEOUT");
  advance(CHECK_FOR_MS - 1);
  await failWith("BACKEND_TIMEOUT");
  advance(1);
  expect(await checksFirst()).toBe(false);
  await failWith("BACKEND_TIMEOUT");
  expect(await checksFirst()).toBe(true);
});

test("a row that the check can't see fails at once after one more wait, until the checks end", async () => {
  const { rows, advance, checksFirst } = setUp();
  const cause = Object.assign(new Error("Lock wait timeout exceeded"), { sqlState: "HY000", errno: 1205 });
  const error = new BackendError("BACKEND_REFUSED", { backend: "db", detail: "locked" }, cause);
  const write = vi.fn(() => Promise.reject(error));
  for (let i = 0; i < 3; i++) await expect(rows.change(undefined, KEYS, write)).rejects.toBe(error);
  expect(write).toHaveBeenCalledTimes(2);
  advance(CHECK_FOR_MS);
  expect(await checksFirst()).toBe(false);
});

test("other failures start no checks", async () => {
  const { failWith, checksFirst } = setUp();
  await failWith("BACKEND_DISCONNECTED");
  expect(await checksFirst()).toBe(false);
});

test.each([
  { isAlone: false, lockWaitMs: 100, limitMs: 100 },
  { isAlone: true, lockWaitMs: 100, limitMs: 400 },
  { isAlone: true, lockWaitMs: 3_000, limitMs: 3_000 },
])(
  "a write is repeated for $limitMs ms if commits may take $lockWaitMs ms (alone: $isAlone)",
  ({ isAlone, lockWaitMs, limitMs }) => {
    const { rows } = setUp(lockWaitMs);
    const isRepeated = (waitedMs: number): boolean => rows.nextTry({ waitedMs, isAlone }) !== undefined;
    expect([limitMs - 1, limitMs, 100 * limitMs].map(isRepeated)).toEqual([true, false, false]);
  },
);
