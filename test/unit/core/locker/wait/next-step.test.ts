/** One situation for each named case. The type of the table makes the compiler ask for a missing one. */
import { expect, test } from "vitest";
import type { VoteReport } from "../../../../../src/core/errors/errors.js";
import {
  nextStep,
  wasBlind,
  type AfterAttempt,
  type AfterTry,
  type AfterTryWithMinHold,
  type Because,
  type KnownServer,
  type Situation,
  type Step,
} from "../../../../../src/core/locker/wait/next-step.js";
import { countVote, giveUp, startTally, type Vote } from "../../../../../src/core/protocol/tally.js";
import { instant } from "../../../../../src/core/protocol/time.js";

/** A vote, and how errors show it. */
type Reply = readonly [Vote, Omit<VoteReport, "backend" | "elapsedMs">];

const GRANTED: Reply = [{ kind: "granted", fence: 1n }, { vote: "granted" }];
const HELD: Reply = [{ kind: "held", remainingMs: 9_000, holderFence: 7n }, { vote: "held" }];
const BLANK: Reply = [{ kind: "blank" }, { vote: "blank" }];
const YOUNG: Reply = [{ kind: "young", remainingMs: 60_000 }, { vote: "quarantined" }];
const SLOW: Reply = [{ kind: "fault" }, { vote: "fault", code: "BACKEND_TIMEOUT" }];
const DOWN: Reply = [{ kind: "fault" }, { vote: "fault", code: "BACKEND_NOT_CONNECTED" }];

const UP: KnownServer = {
  isBlank: false,
  isConnected: true,
  isDialing: false,
  isOpen: true,
  isFaulty: false,
};
const GONE: KnownServer = { ...UP, isConnected: false, isOpen: false, isFaulty: true };
const DIALING: KnownServer = { ...GONE, isDialing: true, isFaulty: false };

const WAITER: AfterAttempt["waiter"] = {
  attempts: 1,
  attemptMs: 10,
  hasTicket: false,
  needsTicket: false,
  expectsWakeUp: false,
  holderAgeMs: 0,
  isStandby: false,
  stepsBackInMs: Infinity,
  retryGapMs: 0,
};
const WAITING = { isWaiting: true, time: { leftMs: 5_000, callLeftMs: 5_000, mayStartForMs: 5_100 } };
const TOO_LATE = { time: { leftMs: 0, callLeftMs: 0, mayStartForMs: 0 } };

function reportsOf(reports: readonly Reply[1][]): VoteReport[] {
  return reports.map((report, i) => ({ backend: "abc".charAt(i), elapsedMs: 10, ...report }));
}

/** By default, the call doesn't wait, and its three servers are up. */
function attempt(replies: readonly Reply[], more: Partial<AfterAttempt> = {}): AfterAttempt {
  const start = startTally(3, 2, instant(1_000));
  const tally = giveUp(replies.reduce((soFar, [vote], i) => countVote(soFar, i, vote), start));
  return {
    after: "attempt",
    lost: { tally, votes: reportsOf(replies.map(([, report]) => report)) },
    taken: [],
    earlier: {},
    isWaiting: false,
    time: { leftMs: 0, callLeftMs: 0, mayStartForMs: 5_000 },
    waiter: WAITER,
    hasStopped: false,
    servers: [UP, UP, UP],
    backoff: { minDelayMs: 10, maxDelayMs: 200, maxSlowPollMs: 1_250 },
    random: () => 0.5,
    ...more,
  };
}

/** The same situation after its next step. */
function later(situation: AfterAttempt, more: Partial<AfterAttempt> = {}): AfterAttempt {
  return { ...situation, taken: [...situation.taken, nextStep(situation)], ...more };
}

function retried(more: Partial<AfterTry>): AfterTry {
  const failure = { reason: "held", attempts: 1 } as const;
  return { after: "try", failure, retry: { count: 2, delayMs: 300 }, retries: 0, ...more };
}

function withMinHold(
  reason: AfterTryWithMinHold["failure"]["reason"],
  reports: readonly Reply[1][],
  more: Partial<AfterTryWithMinHold> = {},
): AfterTryWithMinHold {
  return {
    after: "try with a minimum hold",
    failure: { reason, votes: reportsOf(reports) },
    hasSlept: false,
    waitedMs: 0,
    blindMs: 0,
    minHoldMs: 60_000,
    quarantineWaitMs: 35_000,
    attemptTtlMs: 30_000,
    tryMs: 5_000,
    quorum: 2,
    random: () => 0.5,
    ...more,
  };
}

const FAIL = { action: "fail" };
const TRY_AGAIN = { action: "try again" };
const sleeps = (ms: number, until?: string): object => ({
  action: "sleep",
  ms,
  afterwards: "try again",
  ...(until !== undefined && { until }),
});
const pauses = (ms: number, until?: string): object => ({ ...sleeps(ms, until), afterwards: "decide again" });

const SPLIT = [GRANTED, HELD, HELD];
const OUTAGE = [GRANTED[1], DOWN[1], DOWN[1]];
const lockFor = (remainingMs: number): Reply[1] => ({ vote: "held", remainingMs });
const quarantineOf = (remainingMs: number): Reply[1] => ({ vote: "quarantined", remainingMs });
const RIVAL = [GRANTED[1], lockFor(29_900), quarantineOf(1)];

const CASES: Record<Because, readonly (readonly [Situation, object])[]> = {
  "the client has stopped": [
    [attempt(SPLIT, { hasStopped: true }), { action: "survey" }],
    [later(attempt(SPLIT, { hasStopped: true, ...WAITING })), FAIL],
    [attempt(SPLIT, { hasStopped: true, ...TOO_LATE }), FAIL],
  ],
  "servers are blank": [[attempt([BLANK, BLANK, BLANK]), { action: "survey" }]],
  "the survey has helped": [
    [later(attempt([BLANK, BLANK, BLANK])), sleeps(5, "releases")],
    [later(attempt(SPLIT, { hasStopped: true }), { hasStopped: false }), sleeps(5, "releases")],
  ],
  "servers are too young": [[attempt([GRANTED, YOUNG, YOUNG], WAITING), FAIL]],

  "its ticket must reach the servers": [
    [attempt([HELD, HELD, HELD], { ...WAITING, waiter: { ...WAITER, needsTicket: true } }), TRY_AGAIN],
  ],
  "it waits": [
    [attempt(SPLIT, WAITING), sleeps(15, "wake-up")],
    [attempt(SPLIT, { ...WAITING, waiter: { ...WAITER, expectsWakeUp: true } }), sleeps(1_000, "wake-up")],
    [attempt(SPLIT, { ...WAITING, waiter: { ...WAITER, stepsBackInMs: 3 } }), sleeps(3, "wake-up")],
    [attempt(SPLIT, { isWaiting: true, ...TOO_LATE }), sleeps(1, "wake-up")],
    [
      attempt([DOWN, DOWN, DOWN], { ...WAITING, waiter: { ...WAITER, needsTicket: true, retryGapMs: 700 } }),
      sleeps(700, "wake-up"),
    ],
  ],

  "the call has other steps": [[attempt(SPLIT, { time: { ...WAITING.time, leftMs: 0 } }), FAIL]],
  "the key is held": [[attempt([HELD, HELD, DOWN]), FAIL]],
  "the holder lacks a server": [[attempt(SPLIT, { waiter: { ...WAITER, holderAgeMs: 20 } }), FAIL]],
  "the votes keep being split": [[attempt(SPLIT, { earlier: { "the votes were split": 6 } }), FAIL]],
  "the votes were split": [
    [attempt(SPLIT), sleeps(10)],
    [attempt([HELD, GRANTED, HELD]), sleeps(30)],
    [attempt([HELD, GRANTED, HELD], { earlier: { "the votes were split": 5 } }), sleeps(35)],
    [attempt(SPLIT, { time: { leftMs: 0, callLeftMs: 0, mayStartForMs: 8 } }), sleeps(4)],
  ],
  "too many servers are out": [
    [attempt([GRANTED, DOWN, DOWN], { servers: [UP, GONE, GONE] }), FAIL],
    [
      later(
        attempt([BLANK, BLANK, DOWN], {
          servers: [{ ...UP, isBlank: true }, { ...UP, isBlank: true }, GONE],
        }),
      ),
      FAIL,
    ],
  ],
  "servers are connecting": [
    [attempt([GRANTED, DOWN, DOWN], { servers: [UP, DIALING, GONE] }), pauses(Infinity, "dial")],
  ],
  "its releases are under way": [
    [attempt([GRANTED, SLOW, SLOW]), pauses(Infinity, "releases")],
    // The dial has failed, but the attempt's error wouldn't say why.
    [
      later(attempt([GRANTED, DOWN, DOWN], { servers: [UP, DIALING, GONE] }), { servers: [UP, GONE, GONE] }),
      pauses(Infinity, "releases"),
    ],
    [
      later(attempt([BLANK, BLANK, BLANK], { earlier: { "the survey has helped": 6 } })),
      pauses(Infinity, "releases"),
    ],
  ],
  "servers were slow": [[later(attempt([GRANTED, SLOW, SLOW])), sleeps(10)]],
  "replies may be unread": [[attempt(SPLIT, TOO_LATE), pauses(1)]],
  "no time is left": [[later(attempt(SPLIT, TOO_LATE)), FAIL]],

  "it blocks itself": [[retried({ failure: { reason: "held", attempts: 0 } }), FAIL]],
  "no retry is left": [
    [retried({ retries: 2 }), FAIL],
    [retried({ retry: undefined }), FAIL],
  ],
  "a retry is left": [
    [retried({ retries: 1 }), sleeps(300)],
    [retried({ failure: { reason: "no-quorum", attempts: 0 } }), sleeps(300)],
    [retried({ failure: undefined }), sleeps(300)],
  ],

  "the job runs elsewhere": [
    [withMinHold("held", [lockFor(29_900), lockFor(29_900), GRANTED[1]]), FAIL],
    [withMinHold("contended", [GRANTED[1], lockFor(25_000), quarantineOf(1)]), FAIL],
    [withMinHold("contended", [GRANTED[1], lockFor(30_001), quarantineOf(1)]), FAIL],
    [withMinHold("contended", RIVAL, { waitedMs: 30_000 }), FAIL],
  ],
  "rivals may be in the way": [[withMinHold("contended", RIVAL, { waitedMs: 29_999 }), pauses(187.5)]],
  "servers would vote too late": [
    [
      withMinHold("quarantined", [GRANTED[1], quarantineOf(50_000), quarantineOf(50_000)], {
        waitedMs: 10_000,
      }),
      FAIL,
    ],
    [
      withMinHold("quarantined", [
        GRANTED[1],
        { ...quarantineOf(1), cause: "hold" },
        { ...quarantineOf(1), cause: "hold" },
      ]),
      FAIL,
    ],
  ],
  "servers may return": [
    [
      withMinHold("quarantined", [GRANTED[1], quarantineOf(49_999), quarantineOf(50_000)], {
        waitedMs: 10_000,
      }),
      pauses(187.5),
    ],
    [withMinHold("no-quorum", OUTAGE, { minHoldMs: 400 }), pauses(75)],
  ],
  "the job may have run unseen": [
    [withMinHold("no-quorum", OUTAGE, { hasSlept: true, waitedMs: 30_000, blindMs: 30_000 }), FAIL],
    [withMinHold("no-quorum", OUTAGE, { hasSlept: true, waitedMs: 60_000 }), FAIL],
    [withMinHold("no-quorum", OUTAGE, { hasSlept: true, waitedMs: 70_000, minHoldMs: 3_600_000 }), FAIL],
  ],
  "the minimum hold allows it": [
    [withMinHold("no-quorum", OUTAGE, { hasSlept: true, waitedMs: 59_999, blindMs: 29_999 }), TRY_AGAIN],
  ],
};

test.for(Object.entries(CASES))("%s", ([because, examples]) => {
  const steps: Step[] = examples.map(([situation]) => nextStep(situation));
  expect(steps).toEqual(examples.map(([, step]) => ({ ...step, because })));
});

test("a try is blind if the servers that could have granted the key to another host are a quorum", () => {
  expect(wasBlind(reportsOf(OUTAGE), 3, 2)).toBe(true);
  expect(wasBlind([], 3, 2)).toBe(true);
  expect(wasBlind(reportsOf([GRANTED[1], quarantineOf(1), DOWN[1]]), 3, 2)).toBe(false);
});
