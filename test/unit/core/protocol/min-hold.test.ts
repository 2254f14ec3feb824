import { describe, expect, test } from "vitest";
import {
  isTooLate,
  mayAgeInTime,
  overdueAgeMs,
  voteForMinHold,
} from "../../../../src/core/protocol/min-hold.js";
import {
  countVote,
  failureReason,
  startTally,
  verdict,
  type Vote,
} from "../../../../src/core/protocol/tally.js";
import { instant } from "../../../../src/core/protocol/time.js";

const GRANTED: Vote = { kind: "granted", fence: 7n };
const HELD: Vote = { kind: "held", remainingMs: 5 };
const YOUNG: Vote = { kind: "young", remainingMs: 400 };
const FAULT: Vote = { kind: "fault" };
const WAITING = { lengthMs: 1_000, triedAt: undefined };
const TRYING = { lengthMs: 1_000, triedAt: instant(5_000) };

function tallyOf(...votes: readonly Vote[]) {
  return votes.reduce((tally, vote, i) => countVote(tally, i, vote), startTally(3, 2, instant(Infinity)));
}

function at(intactSince: number, sentAt: number) {
  return { intactSince: instant(intactSince), sentAt: instant(sentAt) };
}

describe("a grant", () => {
  test("counts once the server has lost nothing for the length of the hold", () => {
    expect(voteForMinHold(GRANTED, WAITING, at(4_001, 5_000))).toEqual({ kind: "young", remainingMs: 1 });
    expect(voteForMinHold(GRANTED, WAITING, at(4_000, 5_000))).toBe(GRANTED);
    expect(voteForMinHold(GRANTED, WAITING, at(-Infinity, 0))).toBe(GRANTED);
  });

  test("never counts for a try if the server was too young when the try began", () => {
    expect(voteForMinHold(GRANTED, TRYING, at(4_001, 5_900)).kind).toBe("young");
    expect(voteForMinHold(GRANTED, TRYING, at(4_000, 5_900))).toBe(GRANTED);
  });
});

test("a young server is out for its quarantine or until it is old enough, whichever is later", () => {
  const waitOf = (remainingMs: number) =>
    voteForMinHold({ kind: "quarantined", remainingMs }, WAITING, at(0, 300));
  expect([waitOf(100), waitOf(900)]).toEqual(
    [700, 900].map((remainingMs) => ({ kind: "young", remainingMs })),
  );
});

test.each([HELD, FAULT, { kind: "blank" } as const])(
  "a young server's reply $kind stays as it is",
  (vote) => {
    expect(voteForMinHold(vote, TRYING, at(4_999, 5_000))).toBe(vote);
  },
);

test.each([
  [[GRANTED, YOUNG, YOUNG], "quarantined"],
  [[GRANTED, YOUNG, FAULT], "quarantined"],
  [[YOUNG, FAULT, FAULT], "no-quorum"],
  [[HELD, YOUNG, YOUNG], "contended"],
  [[HELD, YOUNG, FAULT], "contended"],
])("an attempt with the votes %o is lost, as %s", (votes, reason) => {
  expect([verdict(tallyOf(...votes), instant(0)), failureReason(tallyOf(...votes))]).toEqual([
    "lost",
    reason,
  ]);
});

test("waiting only helps if a quorum can be old enough in time", () => {
  const tally = tallyOf(GRANTED, YOUNG, { kind: "young", remainingMs: 900 });
  expect([mayAgeInTime(tally, 399), mayAgeInTime(tally, 400)]).toEqual([false, true]);
  expect(mayAgeInTime(tallyOf(GRANTED, YOUNG, FAULT), 0)).toBe(true);
});

test("only a try can be too late", () => {
  const times = [5_999, 6_000].map(instant);
  expect(times.map((now) => isTooLate(TRYING, now))).toEqual([false, true]);
  expect(isTooLate(WAITING, instant(1e9))).toBe(false);
});

test("a key is overdue once its newest lock has outlasted the hold by a tenth and the slack", () => {
  const heldSince = (atMs: number): Vote => ({ ...HELD, holderFence: BigInt(atMs) * 1_000n });
  const ageOf = (...votes: readonly Vote[]) =>
    overdueAgeMs(tallyOf(...votes), TRYING, { wallMs: 100_000, slackMs: 200 });

  expect([ageOf(heldSince(98_700)), ageOf(heldSince(98_699))]).toEqual([undefined, 1_301]);
  expect(ageOf(heldSince(1), heldSince(99_000))).toBeUndefined();
  // A reservation has no fence, and a raised counter says nothing about the time.
  expect([ageOf(HELD), ageOf(heldSince(9_000_000))]).toEqual([undefined, undefined]);
});
