import { describe, expect, test } from "vitest";
import { isQuorum, majority, overlap, quorumValue } from "../../../../src/core/protocol/quorum.js";

describe("the majority", () => {
  test("is more than half: 1, 2, 2, 3, 3, 4, 4 of 1 to 7", () => {
    expect([1, 2, 3, 4, 5, 6, 7].map(majority)).toEqual([1, 2, 2, 3, 3, 4, 4]);
  });

  test("is the smallest quorum, and all backends are the largest", () => {
    expect([1, 2, 3, 4].map((quorum) => isQuorum(quorum, 3))).toEqual([false, true, true, false]);
    expect([1, 2, 3, 4, 5].map((quorum) => isQuorum(quorum, 4))).toEqual([false, false, true, true, false]);
  });

  test("is a whole number", () => {
    expect(isQuorum(2.5, 3)).toBe(false);
    expect(isQuorum(Number.NaN, 3)).toBe(false);
    expect(isQuorum(Number.POSITIVE_INFINITY, 3)).toBe(false);
  });

  test("does not exist without backends", () => {
    expect([0, 1].map((quorum) => isQuorum(quorum, 0))).toEqual([false, false]);
  });
});

describe("the overlap", () => {
  test("of 3 of 4 and 4 of 5 survives data loss on one and two backends", () => {
    expect(overlap(3, 4) - 1).toBe(1);
    expect(overlap(4, 5) - 1).toBe(2);
    expect(overlap(2, 3) - 1).toBe(0);
  });
});

test("the value of a quorum is that of the last of the lowest, also with ties and infinities", () => {
  const values = [7, Infinity, -2, 7, 0, -Infinity];
  expect([1, 2, 3, 4, 5, 6, 7].map((quorum) => quorumValue(quorum, values))).toEqual([
    -Infinity,
    -2,
    0,
    7,
    7,
    Infinity,
    undefined,
  ]);
});
