import { describe, expect, test } from "vitest";
import { renewalDelayMs } from "../../../../src/core/tuning/renewal-delay.js";

describe("the pause before an extension", () => {
  test("is a third of a fresh validity, or a twentieth of it less", () => {
    const fresh = { remainingMs: 9_000, validityMs: 9_000, failures: 0 };
    expect(renewalDelayMs(fresh, 0)).toBeCloseTo(3_000, 9);
    expect(renewalDelayMs(fresh, 1)).toBeCloseTo(2_550, 9);
  });

  test("counts from the start of validity, not from now: a late start shortens it", () => {
    expect(renewalDelayMs({ remainingMs: 8_000, validityMs: 9_000, failures: 0 }, 0)).toBeCloseTo(2_000, 9);
    expect(renewalDelayMs({ remainingMs: 6_000, validityMs: 9_000, failures: 0 }, 0)).toBe(450);
  });

  test("is a quarter of what remains after a failure", () => {
    expect(renewalDelayMs({ remainingMs: 6_000, validityMs: 9_000, failures: 1 }, 0)).toBe(1_500);
    expect(renewalDelayMs({ remainingMs: 4_000, validityMs: 9_000, failures: 7 }, 0)).toBe(1_000);
    expect(renewalDelayMs({ remainingMs: 6_000, validityMs: 9_000, failures: 1 }, 1)).toBe(1_500 - 112.5);
  });

  test("is a twentieth of the validity at least, whatever is left", () => {
    for (const failures of [0, 1, 9]) {
      expect(renewalDelayMs({ remainingMs: 1, validityMs: 9_000, failures }, 0.5)).toBe(450);
      expect(renewalDelayMs({ remainingMs: -5_000, validityMs: 9_000, failures }, 0)).toBe(450);
    }
  });
});

describe("a lease whose quorum depends on a backend with slow failovers", () => {
  const fresh = { remainingMs: 30_000, validityMs: 30_000, failures: 0 };

  test("is extended early enough to outlast the failover, and retried sooner", () => {
    expect(renewalDelayMs({ ...fresh, failoverMs: 26_000 }, 0)).toBe(4_000);
    expect(renewalDelayMs({ ...fresh, failoverMs: 26_000, remainingMs: 8_000, failures: 5 }, 0)).toBe(500);
  });

  test.each([
    ["it outlasts the failover anyway", 15_000],
    ["it cannot outlast the failover at all", 28_000],
  ])("keeps the usual timing if %s", (_, failoverMs) => {
    for (const state of [fresh, { ...fresh, remainingMs: 8_000, failures: 5 }]) {
      expect(renewalDelayMs({ ...state, failoverMs }, 0.5)).toBe(renewalDelayMs(state, 0.5));
    }
  });
});

test.each([
  [2_700, 300],
  [2_701, 1_000],
])(
  "to outlast a failover of %i ms, a lease of 3 s is extended after %i ms, unless that is hopeless",
  (failoverMs, delayMs) => {
    expect(renewalDelayMs({ remainingMs: 3_000, validityMs: 3_000, failures: 0, failoverMs }, 0)).toBeCloseTo(
      delayMs,
    );
  },
);
