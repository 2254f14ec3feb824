import { describe, expect, test } from "vitest";
import { backoffMs, retryDelayMs } from "../../../../src/core/protocol/backoff.js";
import { withoutSpares } from "../../../../src/core/protocol/quorum.js";
import { countVote, startTally } from "../../../../src/core/protocol/tally.js";
import { instant } from "../../../../src/core/protocol/time.js";

const BOUNDS = { minDelayMs: 10, maxDelayMs: 250 };

describe("the pause before a retry", () => {
  test("has an upper bound that doubles with every attempt, up to the longest pause", () => {
    const longest = [0, 1, 2, 3, 4, 5, 6, 60].map((attempts) => retryDelayMs(attempts, BOUNDS, 1 - 2 ** -53));
    expect(longest.map(Math.round)).toEqual([10, 20, 40, 80, 160, 250, 250, 250]);
  });

  test("is the shortest pause when the dice say 0, and in the middle when they say a half", () => {
    expect([0, 1, 5, 50].map((attempts) => retryDelayMs(attempts, BOUNDS, 0))).toEqual([10, 10, 10, 10]);
    expect(retryDelayMs(1, BOUNDS, 0.5)).toBe(15);
    expect(retryDelayMs(9, BOUNDS, 0.5)).toBe(130);
  });

  test("is fixed when the bounds are equal", () => {
    expect(retryDelayMs(7, { minDelayMs: 30, maxDelayMs: 30 }, 0.9)).toBe(30);
  });
});

test.for([
  ["stays short after many attempts", {}, 50],
  ["grows as the server slows down", { attemptMs: 8 }, 160],
  ["keeps to the maximum on a slow server", { attemptMs: 500 }, 250],
  ["grows with the holder's age", { holderAgeMs: 60_000 }, 882],
  ["grows sooner for a standby", { holderAgeMs: 1_000, isStandby: true }, 882],
] as const)("the pause before polling a held key %s", ([, given, expectedMs]) => {
  const tally = countVote(startTally(withoutSpares(1, 1), instant(0)), 0, {
    kind: "held",
    remainingMs: 10_000,
    holderFence: 7n,
  });
  const wait = {
    attempts: 30,
    attemptMs: 1,
    hasTicket: false,
    expectsWakeUp: false,
    holderAgeMs: 0,
    isStandby: false,
    ...given,
  };
  expect(backoffMs({ ...BOUNDS, maxSlowPollMs: 1_250 }, tally, wait, 1 - 2 ** -53)).toBeCloseTo(expectedMs);
});

test.for([
  ["the holder", 7n, 50],
  ["a rival's attempt", 8n, 250],
] as const)(
  "with one server silent, and %s on the last one, a waiter pauses accordingly",
  ([, fence, expectedMs]) => {
    const tally = [7n, fence].reduce(
      (counted, holderFence, i) => countVote(counted, i, { kind: "held", remainingMs: 10_000, holderFence }),
      startTally(withoutSpares(3, 2), instant(0)),
    );
    const wait = {
      attempts: 30,
      attemptMs: 1,
      hasTicket: false,
      expectsWakeUp: false,
      holderAgeMs: 0,
      isStandby: false,
    };
    expect(backoffMs({ ...BOUNDS, maxSlowPollMs: 1_250 }, tally, wait, 1 - 2 ** -53)).toBeCloseTo(expectedMs);
  },
);

test.for([
  ["has refused it too", { kind: "held", remainingMs: 10_000, holderFence: 7n }, 50],
  ["has given it a vote", { kind: "granted", fence: 8n }, 250],
  ["is reserved for another waiter", { kind: "held", remainingMs: 100, reserved: true }, 250],
  ["hasn't replied yet", undefined, 250],
] as const)("a waiter with a ticket pauses accordingly if the third server %s", ([, third, expectedMs]) => {
  const held = { kind: "held", remainingMs: 10_000, holderFence: 7n } as const;
  const refused = countVote(countVote(startTally(withoutSpares(3, 2), instant(0)), 0, held), 1, held);
  const tally = third === undefined ? refused : countVote(refused, 2, third);
  const wait = {
    attempts: 30,
    attemptMs: 1,
    hasTicket: true,
    expectsWakeUp: false,
    holderAgeMs: 0,
    isStandby: false,
  };
  expect(backoffMs({ ...BOUNDS, maxSlowPollMs: 1_250 }, tally, wait, 1 - 2 ** -53)).toBeCloseTo(expectedMs);
});
