import { describe, expect, test } from "vitest";
import {
  backoffMs,
  retryDelayMs,
  fairnessPauseMs,
  ticketMs,
  type WaitState,
} from "../../../../src/core/tuning/backoff.js";
import { countVote, startTally, type Vote } from "../../../../src/core/protocol/tally.js";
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

const POLLING = {
  attempts: 30,
  attemptMs: 1,
  hasTicket: false,
  expectsWakeUp: false,
  holderAgeMs: 0,
  isStandby: false,
};

test.for([
  ["stays short after many attempts", {}, 50],
  ["grows as the server slows down", { attemptMs: 8 }, 160],
  ["keeps to the maximum on a slow server", { attemptMs: 500 }, 250],
  ["grows with the holder's age", { holderAgeMs: 60_000 }, 882],
  ["grows sooner for a standby", { holderAgeMs: 1_000, isStandby: true }, 882],
] as const)("the pause before polling a held key %s", ([, given, expectedMs]) => {
  const tally = countVote(startTally(1, 1, instant(0)), 0, {
    kind: "held",
    remainingMs: 10_000,
    holderFence: 7n,
  });
  const wait = { ...POLLING, ...given };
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
      startTally(3, 2, instant(0)),
    );
    const wait = POLLING;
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
  const refused = countVote(countVote(startTally(3, 2, instant(0)), 0, held), 1, held);
  const tally = third === undefined ? refused : countVote(refused, 2, third);
  const wait = { ...POLLING, hasTicket: true };
  expect(backoffMs({ ...BOUNDS, maxSlowPollMs: 1_250 }, tally, wait, 1 - 2 ** -53)).toBeCloseTo(expectedMs);
});

describe("a waiter's next attempt", () => {
  const WAIT: WaitState = {
    attempts: 10,
    attemptMs: 0,
    hasTicket: false,
    expectsWakeUp: false,
    holderAgeMs: 0,
    isStandby: false,
  };

  /** With one backend, and half of the jitter. */
  function delayMs(wait: Partial<WaitState>, vote: Vote = { kind: "held", remainingMs: undefined }): number {
    const tally = countVote(startTally(1, 1, instant(1)), 0, vote);
    return backoffMs({ ...BOUNDS, maxSlowPollMs: 5_000 }, tally, { ...WAIT, ...wait }, 0.5);
  }

  test.each<[string, Partial<WaitState>, number]>([
    ["backs off if no holder is known", {}, 130],
    ["is rare if a wake-up is expected", { expectsWakeUp: true }, 1_000],
    ["is rare for a standby behind a settled leader", { isStandby: true, holderAgeMs: 1_000 }, 931],
    ["comes as usual for a standby behind a new leader", { isStandby: true, holderAgeMs: 999 }, 130],
    ["comes as usual while the holder's pause fits the bounds", { holderAgeMs: 5_000 }, 130],
    ["comes just within the pause that an old holder will make", { holderAgeMs: 8_000 }, 380],
  ])("%s", (_, wait, expectedMs) => {
    expect(delayMs(wait)).toBeCloseTo(expectedMs);
  });

  test("comes just after the holder's lock expires", () => {
    expect(delayMs({}, { kind: "held", remainingMs: 20 })).toBe(25);
  });
});

test("a host pauses for a twentieth of the time for which it has held a key, within limits", () => {
  expect([0, 2_000, 60_000].map(fairnessPauseMs)).toEqual([50, 100, 980]);
});

test("a ticket outlasts the longest delay between two attempts", () => {
  expect([ticketMs(BOUNDS), ticketMs({ ...BOUNDS, maxDelayMs: 5_000 })]).toEqual([1_500, 6_000]);
});
