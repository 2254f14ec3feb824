import { expect, it } from "vitest";
import { earlyEndMs, locksToProlong, type Locks, type Testimony } from "../../../src/protocol/early-end.js";

const EXACT = { driftPpm: 0, clockSkewMs: 0 };
/** The resolution of the two clocks. */
const GRAIN_MS = 2;
const prolonged = new Set<string>();

function locks(leftMs: Readonly<Record<string, number>> = {}, quarantineMs = 0): Locks {
  return { leftMs: new Map(Object.entries(leftMs)), quarantineMs };
}

it.each<[string, Pick<Testimony, "own" | "others">, number]>([
  ["nobody has a lock", { own: locks(), others: [locks(), locks()] }, 0],
  ["it has lost locks", { own: locks(), others: [locks({ a: 300 }), locks({ b: 500 })] }, 500],
  ["its copy wasn't prolonged", { own: locks({ a: 200 }), others: [locks({ a: 500 }), locks()] }, 500],
  ["a witness has lost data too", { own: locks(), others: [locks({}, 900), locks()] }, Infinity],
  ["only it has a lock", { own: locks({ stale: 700 }), others: [locks(), locks()] }, 700],
  ["a witness is silent", { own: locks(), others: [undefined, locks()] }, Infinity],
  ["its own locks are unknown", { own: undefined, others: [locks(), locks()] }, Infinity],
])("one of three servers waits for the right time if %s", (_, testimony, expectedMs) => {
  expect(earlyEndMs({ ...testimony, needed: 2, prolonged }, EXACT)).toBe(expectedMs + GRAIN_MS);
});

it("ignores the slowest witness if there are more than it needs", () => {
  const others = [locks({ a: 100 }), undefined, locks({ b: 200 }), locks({ c: 300 })];
  expect(earlyEndMs({ own: locks(), others, needed: 3, prolonged }, EXACT)).toBe(300 + GRAIN_MS);
});

it("adds two clock skews, and the drift of both clocks", () => {
  const testimony = { own: locks(), others: [locks({ a: 7_000 })], needed: 1, prolonged };
  expect(earlyEndMs(testimony, { driftPpm: 200_000, clockSkewMs: 500 })).toBe(12_000 + GRAIN_MS);
});

it("doesn't wait for a lock that has been prolonged", () => {
  const testimony = { own: locks({ a: 200 }), others: [locks({ a: 500 }), locks({ b: 100 })], needed: 2 };
  expect(earlyEndMs({ ...testimony, prolonged: new Set(["a"]) }, EXACT)).toBe(100 + GRAIN_MS);
});

it("prolongs a copy to outlast every witness's, but not the quarantine", () => {
  const own = locks({ short: 100, long: 100, stale: 100 }, 9_000);
  const others = [locks({ short: 300, long: 60_000 }), undefined, locks({ short: 500, lost: 700 })];
  expect(Object.fromEntries(locksToProlong({ own, others }, { driftPpm: 0, clockSkewMs: 50 }))).toEqual({
    short: 600 + GRAIN_MS,
    long: 9_000,
  });
  expect(locksToProlong({ own: undefined, others }, EXACT).size).toBe(0);
});
