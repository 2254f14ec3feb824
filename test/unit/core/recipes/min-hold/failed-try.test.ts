/** Tries for each verdict. The type of the table makes the compiler ask for a missing one. */
import { expect, test } from "vitest";
import type { VoteReport } from "../../../../../src/core/errors/errors.js";
import {
  mayHaveRunUnseen,
  pauseMs,
  verdictOn,
  wasBlind,
  type FailedTry,
  type Verdict,
} from "../../../../../src/core/recipes/min-hold/failed-try.js";

type Report = Omit<VoteReport, "backend" | "elapsedMs">;

const GRANTED: Report = { vote: "granted" };
const DOWN: Report = { vote: "fault", code: "BACKEND_NOT_CONNECTED" };
const OPERATORS_HOLD: Report = { vote: "quarantined", remainingMs: 1, cause: "hold" };
const lockFor = (remainingMs: number): Report => ({ vote: "held", remainingMs });
const quarantineOf = (remainingMs: number): Report => ({ vote: "quarantined", remainingMs });

const OUTAGE = [GRANTED, DOWN, DOWN];
const RIVAL = [GRANTED, lockFor(29_900), quarantineOf(1)];

function votesOf(reports: readonly Report[]): VoteReport[] {
  return reports.map((report, i) => ({ backend: "abc".charAt(i), elapsedMs: 10, ...report }));
}

function failed(
  reason: FailedTry["failure"]["reason"],
  reports: readonly Report[],
  more: Partial<FailedTry> = {},
): FailedTry {
  return {
    failure: { reason, votes: votesOf(reports) },
    waitedMs: 0,
    blindMs: 0,
    minHoldMs: 60_000,
    quarantineWaitMs: 35_000,
    attemptTtlMs: 30_000,
    tryMs: 5_000,
    quorum: 2,
    ...more,
  };
}

const TRIES: Record<Verdict, readonly FailedTry[]> = {
  "the job runs elsewhere": [
    failed("held", [lockFor(29_900), lockFor(29_900), GRANTED]),
    failed("contended", [GRANTED, lockFor(25_000), quarantineOf(1)]),
    failed("contended", [GRANTED, lockFor(30_001), quarantineOf(1)]),
    failed("contended", RIVAL, { waitedMs: 30_000 }),
  ],
  "rivals may be in the way": [failed("contended", RIVAL, { waitedMs: 29_999 })],
  "servers would vote too late": [
    failed("quarantined", [GRANTED, quarantineOf(50_000), quarantineOf(50_000)], { waitedMs: 10_000 }),
    failed("quarantined", [GRANTED, OPERATORS_HOLD, OPERATORS_HOLD]),
  ],
  "servers may return": [
    failed("quarantined", [GRANTED, quarantineOf(49_999), quarantineOf(50_000)], { waitedMs: 10_000 }),
    failed("no-quorum", OUTAGE),
  ],
};

test.for(Object.entries(TRIES))("%s", ([verdict, tries]) => {
  expect(tries.map(verdictOn)).toEqual(tries.map(() => verdict));
});

test("a short minimum hold shortens the pause between tries", () => {
  expect(pauseMs(60_000, 0.5)).toBe(187.5);
  expect(pauseMs(400, 0.5)).toBe(75);
});

test.for([
  [{ waitedMs: 30_000, blindMs: 30_000 }, true],
  [{ waitedMs: 60_000 }, true],
  [{ waitedMs: 70_000, minHoldMs: 3_600_000 }, true],
  [{ waitedMs: 59_999, blindMs: 29_999 }, false],
] as const)("after %o, the job may have run unseen: %s", ([times, expected]) => {
  expect(mayHaveRunUnseen(failed("no-quorum", OUTAGE, times))).toBe(expected);
});

test("a try is blind if the servers that could have granted the key to another host are a quorum", () => {
  expect(wasBlind(votesOf(OUTAGE), 3, 2)).toBe(true);
  expect(wasBlind([], 3, 2)).toBe(true);
  expect(wasBlind(votesOf([GRANTED, quarantineOf(1), DOWN]), 3, 2)).toBe(false);
});
