import { describe, expect, test } from "vitest";
import {
  clampProposal,
  grantedAtMs,
  higherFence,
  MAX_FENCE,
  mintFence,
  nextProposal,
  skewMicros,
  clampToClock,
  tokenIn,
} from "../../../../src/core/protocol/token.js";

describe("proposals", () => {
  test("are the wall clock, or one more than the last", () => {
    expect(nextProposal(0n, 1_000n)).toBe(1_000n);
    expect(nextProposal(1_000n, 1_000n)).toBe(1_001n);
    expect(nextProposal(5_000n, 1_000n)).toBe(5_001n);
    expect(nextProposal(999n, 1_000n)).toBe(1_000n);
  });

  test("of 2^53 - 2 or more are not made", () => {
    expect(MAX_FENCE).toBe(9_007_199_254_740_990n);
    expect(nextProposal(0n, MAX_FENCE - 1n)).toBe(MAX_FENCE - 1n);
    expect(nextProposal(0n, MAX_FENCE)).toBeUndefined();
    expect(nextProposal(MAX_FENCE - 1n, 0n)).toBeUndefined();
    expect(nextProposal(MAX_FENCE - 2n, 0n)).toBe(MAX_FENCE - 1n);
  });

  test("are moved to the nearer end of the backend's window", () => {
    const clamped = [899n, 900n, 1_000n, 1_100n, 1_101n].map((each) => clampProposal(each, 1_000n, 100n));
    expect(clamped).toEqual([900n, 900n, 1_000n, 1_100n, 1_100n]);
    expect(clampProposal(5n, 1_000n, 0n)).toBe(1_000n);
  });

  test("have a window in microseconds", () => {
    expect([0, 1, 1_000, 0.0005].map(skewMicros)).toEqual([0n, 1_000n, 1_000_000n, 1n]);
  });
});

describe("a backend mints", () => {
  test("the proposal if it is above the counter, and otherwise the counter plus one", () => {
    expect(mintFence(0n, 7n)).toBe(7n);
    expect(mintFence(6n, 7n)).toBe(7n);
    expect(mintFence(7n, 7n)).toBe(8n);
    expect(mintFence(9n, 7n)).toBe(10n);
    expect(mintFence(0n, -5n)).toBe(1n);
    expect(mintFence(0n, 0n)).toBe(1n);
  });

  test("up to 2^53 - 2 and no further, so that doubles represent every token exactly", () => {
    expect(mintFence(MAX_FENCE - 1n, 0n)).toBe(MAX_FENCE);
    expect(mintFence(0n, MAX_FENCE)).toBe(MAX_FENCE);
    expect(mintFence(MAX_FENCE, 0n)).toBeUndefined();
    expect(mintFence(MAX_FENCE + 5n, 0n)).toBeUndefined();
    expect(mintFence(0n, MAX_FENCE + 1n)).toBeUndefined();
    expect(Number(MAX_FENCE) + 1).toBeGreaterThan(Number(MAX_FENCE));
    expect(Number(MAX_FENCE + 3n)).toBe(Number(MAX_FENCE + 2n));
  });
});

describe("the higher fence", () => {
  test("is the larger of the two, even beyond the precision of doubles", () => {
    expect(higherFence(1n, 2n)).toBe(2n);
    expect(higherFence(2n, 1n)).toBe(2n);
    expect(higherFence(2n ** 60n, 2n ** 60n + 1n)).toBe(2n ** 60n + 1n);
  });
});

test.each([
  [-5, 995],
  [60_000, 1_000],
  [60_001, undefined],
])("at 1000 ms, a token that is %i ms ahead of the clock was granted at %s", (aheadMs, expectedMs) => {
  expect(grantedAtMs(BigInt(1_000 + aheadMs) * 1000n, 1_000)).toBe(expectedMs);
});

test.each([0, 7, 123, Number(MAX_FENCE)])(
  "the token %i is read from a number, a bigint or a text",
  (token) => {
    expect([token, BigInt(token), String(token)].map(tokenIn)).toEqual([token, token, token]);
  },
);

test.for([-1, 1.5, MAX_FENCE + 1n, "", "07", " 7", "7 ", "1e3", null, [7]])("%o is no token", (value) => {
  expect(tokenIn(value)).toBeUndefined();
});

test("a store without a clock takes a proposal as it is", () => {
  expect(clampToClock(5n, undefined, 1n)).toBe(5n);
});
