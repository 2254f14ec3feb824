/** One situation for each named case. The type of the table makes the compiler ask for a missing one. */
import { expect, test } from "vitest";
import type { VoteReport } from "../../../../../src/core/errors/errors.js";
import {
  nextStep,
  type Because,
  type KnownServer,
  type Situation,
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

const WAITER: Situation["waiter"] = {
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
function attempt(replies: readonly Reply[], more: Partial<Situation> = {}): Situation {
  const start = startTally(3, 2, instant(1_000));
  const tally = giveUp(replies.reduce((soFar, [vote], i) => countVote(soFar, i, vote), start));
  return {
    lost: { tally, votes: reportsOf(replies.map(([, report]) => report)) },
    sinceLoss: { awaited: [] },
    quickRetries: { afterSurvey: 0, afterSplitVote: 0 },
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

/** The same situation after a survey or a wait, when the call decides again. */
function later(situation: Situation, more: Partial<Situation> = {}): Situation {
  const step = nextStep(situation);
  const sinceLoss = {
    ...situation.sinceLoss,
    ...(step.action === "survey" && { surveyedFor: step.cause }),
    ...(step.action === "await" && { awaited: [...situation.sinceLoss.awaited, step.event] }),
  };
  return { ...situation, sinceLoss, ...more };
}

const FAIL = { action: "fail" };
const TRY_AGAIN = { action: "try again" };
const QUIET = { isQuiet: true };
const sleeps = (ms: number, until?: string): object => ({ action: "sleep", ms, until });
const awaits = (event: string): object => ({ action: "await", event });
const surveys = (cause: string): object => ({ action: "survey", cause, ...QUIET });
const AFTER_SURVEY = { ...sleeps(5, "releases"), counts: "afterSurvey", ...QUIET };
const afterSplit = (ms: number): object => ({ ...sleeps(ms), counts: "afterSplitVote" });

const SPLIT = [GRANTED, HELD, HELD];
const retried = (afterSurvey: number, afterSplitVote: number): Partial<Situation> => ({
  quickRetries: { afterSurvey, afterSplitVote },
});

const CASES: Record<Because, readonly (readonly [Situation, object])[]> = {
  "the client has stopped": [
    [attempt(SPLIT, { hasStopped: true }), surveys("stop")],
    [later(attempt(SPLIT, { hasStopped: true, ...WAITING })), { ...FAIL, ...QUIET }],
    [attempt(SPLIT, { hasStopped: true, ...TOO_LATE }), { ...FAIL, ...QUIET }],
  ],
  "servers are blank": [[attempt([BLANK, BLANK, BLANK]), surveys("blank servers")]],
  "the survey has helped": [
    [later(attempt([BLANK, BLANK, BLANK])), AFTER_SURVEY],
    [later(attempt(SPLIT, { hasStopped: true }), { hasStopped: false }), AFTER_SURVEY],
  ],
  "servers are too young": [[attempt([GRANTED, YOUNG, YOUNG], WAITING), { ...FAIL, ...QUIET }]],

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
  "a quorum still shows the same lock": [[attempt(SPLIT, { waiter: { ...WAITER, holderAgeMs: 20 } }), FAIL]],
  "the votes keep being split": [[attempt(SPLIT, retried(0, 6)), FAIL]],
  "the votes were split": [
    [attempt(SPLIT), afterSplit(10)],
    [attempt([HELD, GRANTED, HELD]), afterSplit(30)],
    [attempt([HELD, GRANTED, HELD], retried(0, 5)), afterSplit(35)],
    [attempt(SPLIT, { time: { leftMs: 0, callLeftMs: 0, mayStartForMs: 8 } }), afterSplit(4)],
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
    [attempt([GRANTED, DOWN, DOWN], { servers: [UP, DIALING, GONE] }), awaits("dial")],
  ],
  "its releases are under way": [
    [attempt([GRANTED, SLOW, SLOW]), awaits("releases")],
    // The dial has failed, but the attempt's error wouldn't say why.
    [
      later(attempt([GRANTED, DOWN, DOWN], { servers: [UP, DIALING, GONE] }), { servers: [UP, GONE, GONE] }),
      awaits("releases"),
    ],
    [later(attempt([BLANK, BLANK, BLANK], retried(6, 0))), awaits("releases")],
  ],
  "servers were slow": [[later(attempt([GRANTED, SLOW, SLOW])), sleeps(10)]],
  "replies may be unread": [[attempt(SPLIT, TOO_LATE), awaits("unread replies")]],
  "no time is left": [[later(attempt(SPLIT, TOO_LATE)), FAIL]],
};

test.for(Object.entries(CASES))("%s", ([because, examples]) => {
  const steps = examples.map(([situation]) => nextStep(situation));
  expect(steps).toEqual(examples.map(([, step]) => ({ ...step, because })));
});
