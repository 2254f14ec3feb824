import { describe, expect, it } from "vitest";
import {
  adaptiveDeadlineMs,
  MAX_REQUEST_DEADLINE_MS,
  requestDeadlineMs,
} from "../../../src/protocol/deadlines.js";

describe("the deadline of a request", () => {
  it("is a fifth of the TTL, and never above the longest", () => {
    expect([50, 100, 5_000, 9_999].map(requestDeadlineMs)).toEqual([10, 20, 1_000, 1_999.8]);
    expect([10_000, 10_001, 86_400_000].map(requestDeadlineMs)).toEqual([2_000, 2_000, 2_000]);
    expect(MAX_REQUEST_DEADLINE_MS).toBe(2_000);
  });
});

describe("the deadline for backends that are far away", () => {
  it("is twice their latency, and leaves a quarter of the TTL to the holder", () => {
    expect(adaptiveDeadlineMs(10_000, 1_500)).toBe(3_000);
    expect(adaptiveDeadlineMs(10_000, 5_000)).toBe(7_500);
  });

  it("is never shorter than the usual one", () => {
    expect(adaptiveDeadlineMs(10_000, 10)).toBe(2_000);
  });

  it("is the longest usual one where no latency is known", () => {
    expect(adaptiveDeadlineMs(5_000, Infinity)).toBe(2_000);
    expect(adaptiveDeadlineMs(1_000, Infinity)).toBe(750);
  });
});
