import { expect, test } from "vitest";
import { Succession } from "../../../../src/backends/postgres/succession.js";
import { fakeClock } from "../fake-clock.js";

const QUARANTINE_MS = 30_000;
const A = { origin: "A", promotedFrom: undefined };
const B = { origin: "B", promotedFrom: "A" };
const C = { origin: "C", promotedFrom: "B" };

function afterFailover() {
  const advance = fakeClock();
  const succession = new Succession(QUARANTINE_MS);
  expect([succession.admits(A), succession.admits(B)]).toEqual([true, true]);
  return { advance, succession };
}

test.each([
  [0, false],
  [QUARANTINE_MS - 1, false],
  [QUARANTINE_MS, true],
  [100 * QUARANTINE_MS, true],
])("%i ms after its successor was used, the old primary is admitted: %s", (ms, isAdmitted) => {
  const { advance, succession } = afterFailover();
  advance(ms);
  expect(succession.admits(A)).toBe(isAdmitted);
});

test("counts from the latest use of the successor, which may have granted a lease", () => {
  const { advance, succession } = afterFailover();
  advance(100 * QUARANTINE_MS);
  expect(succession.admits(B)).toBe(true);
  advance(QUARANTINE_MS - 1);
  expect(succession.admits(A)).toBe(false);
  advance(1);
  expect(succession.admits(A)).toBe(true);
});

test("doesn't start again when it refuses the old primary", () => {
  const { advance, succession } = afterFailover();
  advance(QUARANTINE_MS - 1);
  expect(succession.admits(A)).toBe(false);
  advance(1);
  expect(succession.admits(A)).toBe(true);
});

test("admits an unrelated server, and still refuses the old primary afterwards", () => {
  const { succession } = afterFailover();
  expect(succession.admits({ origin: "D", promotedFrom: undefined })).toBe(true);
  expect(succession.admits(A)).toBe(false);
});

test("refuses a successor that has been replaced in turn", () => {
  const { succession } = afterFailover();
  expect([succession.admits(C), succession.admits(B), succession.admits(C)]).toEqual([true, false, true]);
});
