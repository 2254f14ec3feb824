import { expect, test } from "vitest";
import { OneServerRule } from "../../../../src/backends/mysql/one-server.js";
import type { Read } from "../../../../src/core/store/store.js";
import { fakeClock } from "../fake-clock.js";

const QUARANTINE_MS = 30_000;
const REFUSED_FOR_MS = 10_000;

/** This client has found a metadata record of server B on server A. */
function afterTakeover() {
  const advance = fakeClock();
  const rule = new OneServerRule("db", QUARANTINE_MS);
  const isRefused = (incarnation: string, origin = "A"): boolean => {
    const metadata = { value: `ql1 d.${incarnation} 0 10000 blank`, version: undefined };
    try {
      rule.checkRead({ metadata, origin } as Read<unknown>);
      return false;
    } catch (error) {
      expect(error).toMatchObject({ code: "BACKEND_UNSUPPORTED" });
      return true;
    }
  };
  expect(isRefused("B.first")).toBe(false);
  return { advance, isRefused };
}

test.each([
  [0, true],
  [QUARANTINE_MS - 1, true],
  [QUARANTINE_MS, false],
  [100 * QUARANTINE_MS, false],
])("a second takeover after %i ms shows that two servers take writes: %s", (ms, isShown) => {
  const { advance, isRefused } = afterTakeover();
  advance(ms);
  expect(isRefused("B.second")).toBe(isShown);
});

test("reading the same record again is no takeover, and doesn't restart the clock", () => {
  const { advance, isRefused } = afterTakeover();
  advance(QUARANTINE_MS - 1);
  expect(isRefused("B.first")).toBe(false);
  advance(1);
  expect(isRefused("B.second")).toBe(false);
});

test("each takeover restarts the clock", () => {
  const { advance, isRefused } = afterTakeover();
  advance(QUARANTINE_MS);
  expect(isRefused("B.second")).toBe(false);
  advance(QUARANTINE_MS - 1);
  expect(isRefused("B.third")).toBe(true);
});

test("the server's own record is no takeover, and nor is a failover to another server", () => {
  const { isRefused } = afterTakeover();
  expect([isRefused("A.own"), isRefused("A.own", "B")]).toEqual([false, false]);
});

test("refuses every read for ten seconds, however many there are", () => {
  const { advance, isRefused } = afterTakeover();
  expect(isRefused("B.second")).toBe(true);
  advance(REFUSED_FOR_MS - 1);
  expect(isRefused("A.own")).toBe(true);
  advance(1);
  expect(isRefused("A.own")).toBe(false);
});
