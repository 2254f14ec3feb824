import { describe, expect, test } from "vitest";
import {
  timeLimitMs,
  MAX_RENEWAL_ALLOWANCE_MS,
  renewalAllowanceMs,
  lateVoteMs,
  maxAttemptMs,
  voteWindowMs,
} from "../../../../src/core/protocol/deadlines.js";

describe("the deadline of a request", () => {
  test("is a fifth of the TTL, and never above the longest", () => {
    expect([50, 100, 5_000, 9_999].map(renewalAllowanceMs)).toEqual([10, 20, 1_000, 1_999.8]);
    expect([10_000, 10_001, 86_400_000].map(renewalAllowanceMs)).toEqual([2_000, 2_000, 2_000]);
    expect(MAX_RENEWAL_ALLOWANCE_MS).toBe(2_000);
  });
});

test("the time limit is two seconds, or five on one durable server, but at most half of the TTL", () => {
  const [durable, volatile] = [{ capabilities: { durable: true } }, { capabilities: { durable: false } }];
  const lists = [[volatile], [durable], [durable, durable, durable]];
  expect(lists.map((listed) => timeLimitMs(listed, 30_000))).toEqual([2_000, 5_000, 2_000]);
  expect(lists.map((listed) => timeLimitMs(listed, 1_000))).toEqual([500, 500, 500]);
});

test("an attempt takes at most half of the longest validity", () => {
  expect([1_000, 30_000].map(maxAttemptMs)).toEqual([500, 2_000]);
});

test.each([
  ["one durable server", [true], true, 15_000],
  ["one durable server, for a lease that isn't renewed,", [true], false, 6_000],
  ["one volatile server", [false], true, 2_000],
  ["two durable servers", [true, true], true, 2_000],
])("a vote on %s counts for a limited time", (_, durables, isRenewed, windowMs) => {
  const listed = durables.map((durable) => ({ capabilities: { durable } }));
  expect(voteWindowMs(2_000, lateVoteMs(listed, { ttlMs: 30_000, isRenewed }))).toBe(windowMs);
});
