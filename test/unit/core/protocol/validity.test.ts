import { describe, expect, test } from "vitest";
import { quarantineMs, validityMs, ttlMsFor, lossInstant } from "../../../../src/core/protocol/validity.js";
import { instant } from "../../../../src/core/protocol/time.js";

describe("validity", () => {
  test("is the TTL, shortened by twice the drift, the early end and the grain", () => {
    expect(
      validityMs(10_000, { driftPpm: 5_000, earlyByMs: 1, grainMs: 1, maxValidityMs: Infinity }),
    ).toBeCloseTo((9_999 * 0.995) / 1.005 - 1, 9);
    expect(validityMs(10_000, { driftPpm: 0, earlyByMs: 0, grainMs: 0, maxValidityMs: Infinity })).toBe(
      10_000,
    );
    expect(validityMs(10_000, { driftPpm: 0, earlyByMs: 3, grainMs: 4, maxValidityMs: Infinity })).toBe(
      9_993,
    );
  });

  test("is about a hundredth of the TTL shorter with the usual drift", () => {
    const ms = validityMs(10_000, { driftPpm: 5_000, earlyByMs: 0, grainMs: 0, maxValidityMs: Infinity });
    expect(ms).toBeGreaterThan(9_900);
    expect(ms).toBeLessThan(9_901);
  });

  test("stops growing at maxValidityMs", () => {
    const bounds = { driftPpm: 0, earlyByMs: 3, grainMs: 4, maxValidityMs: 30_000 };
    expect([29_999, 30_000, 30_001, 86_400_000].map((ttlMs) => validityMs(ttlMs, bounds))).toEqual([
      29_992, 29_993, 29_993, 29_993,
    ]);
  });

  test("is never negative", () => {
    expect(validityMs(50, { driftPpm: 5_000, earlyByMs: 60, grainMs: 1, maxValidityMs: Infinity })).toBe(0);
    expect(validityMs(1, { driftPpm: 0, earlyByMs: 0, grainMs: 1, maxValidityMs: Infinity })).toBe(0);
  });
});

describe("quarantine", () => {
  test("is maxValidityMs, stretched by twice the drift, two skews and the grains, rounded up", () => {
    const bounds = { maxValidityMs: 60_000, clockSkewMs: 1_000, driftPpm: 5_000, lateByMs: 0 };
    expect(quarantineMs(bounds)).toBe(Math.ceil((60_000 * 1.005) / 0.995 + 2_000 + 2));
    expect(quarantineMs({ ...bounds, lateByMs: 1_500 })).toBe(quarantineMs(bounds) + 1_500);
    expect(quarantineMs({ ...bounds, clockSkewMs: 1_001 })).toBe(quarantineMs(bounds) + 2);
    expect(quarantineMs({ maxValidityMs: 100, clockSkewMs: 0, driftPpm: 0, lateByMs: 0 })).toBe(102);
  });
});

describe("the TTL for a validity", () => {
  test("is the shortest one with that validity", () => {
    for (const bounds of [
      { driftPpm: 5_000, earlyByMs: 3, grainMs: 2, maxValidityMs: Infinity },
      { driftPpm: 100_000, earlyByMs: 0, grainMs: 1, maxValidityMs: Infinity },
      { driftPpm: 0, earlyByMs: 1_000, grainMs: 0, maxValidityMs: Infinity },
    ]) {
      for (const forMs of [1, 50, 9_999, 60_000]) {
        const ttlMs = ttlMsFor(forMs, bounds);
        expect(validityMs(ttlMs, bounds)).toBeGreaterThanOrEqual(forMs);
        expect(validityMs(ttlMs - 1, bounds)).toBeLessThan(forMs);
      }
    }
  });
});

test("a lease counts as lost 25 ms early, or by a tenth of a short validity", () => {
  expect([30_000, 100].map((wholeMs) => lossInstant(instant(1_000), wholeMs))).toEqual([975, 990]);
});
