import { describe, expect, test } from "vitest";
import { withdrawalOf } from "../../../../src/jobs/rules/claim.js";
import type { JobCopy } from "../../../../src/jobs/rules/job-copy.js";
import {
  NO_JOB,
  withRun,
  type JobRecord,
  type Outcome,
  type RunEntry,
} from "../../../../src/jobs/rules/job-record.js";
import {
  agreedClaimAgeMs,
  lastRunAnswer,
  mayStartAgain,
  tallyLastRun,
  type LastRunAnswer,
  type RunIdentity,
  type RunVerdict,
} from "../../../../src/jobs/rules/last-run.js";

const HOUR = 3_600_000;
const clocks = { wallMs: 100 * HOUR, timeOfDayMs: 100 * HOUR, clockSkewMs: 1_000 };
const ONCE = 1;

type Answers = readonly (LastRunAnswer | "fault" | undefined)[];

function claimed(scheduledMs: number | undefined): JobRecord {
  return { ...NO_JOB, claim: scheduledMs === undefined ? undefined : { scheduledMs, revision: 1 } };
}

function copyOf(record: JobRecord, intactForMs: number, claimAgeMs?: number): JobCopy {
  return { record, corruption: undefined, intactForMs, claimAgeMs };
}

function answerOf(identity: RunIdentity, copy: JobCopy): LastRunAnswer {
  return lastRunAnswer({ identity, maxAttempts: ONCE }, { copy, merged: copy.record }, clocks);
}

describe("the answers of three servers", () => {
  test.each<[Answers, RunVerdict, RunVerdict]>([
    [["due", "due", undefined], "due", "due"],
    [["due", "unknown", "due"], "due", "due"],
    [["done", undefined, undefined], "done", "pending"],
    [["done", "due", "due"], "done", "due"],
    [["done", "done", undefined], "done", "done"],
    [["done", "due", "fault"], "done", "done"],
    [["due", "unknown", undefined], "pending", "pending"],
    [["due", "unknown", "fault"], "inconclusive", "inconclusive"],
    [["unknown", "unknown", "fault"], "unknown", "unknown"],
    [["unknown", "unknown", "due"], "unknown", "unknown"],
    [["due", "fault", "fault"], "unanswered", "unanswered"],
  ])("%j mean %s for a scheduled time and %s for a period", (answers, scheduled, period) => {
    expect(tallyLastRun(answers, { kind: "scheduled" }, 2)).toBe(scheduled);
    expect(tallyLastRun(answers, { kind: "period" }, 2)).toBe(period);
  });

  test("are not enough for a run while a growing membership needs all three", () => {
    expect(tallyLastRun([undefined, "due", "due"], { kind: "scheduled" }, 3)).toBe("pending");
  });
});

describe("one server's answer", () => {
  const scheduled: RunIdentity = { kind: "scheduled", atMs: 99 * HOUR };
  const period: RunIdentity = { kind: "period", apartMs: HOUR };

  test.each([
    [undefined, "due"],
    [98 * HOUR, "due"],
    [99 * HOUR, "done"],
    [100 * HOUR, "done"],
  ])("with a claim for %s is %s", (claimedMs, answer) => {
    expect(answerOf(scheduled, copyOf(claimed(claimedMs), 50 * HOUR))).toBe(answer);
  });

  test("is unknown unless the server has been intact since two skews before the scheduled time", () => {
    const answers = [1_999, 2_000].map((ms) => answerOf(scheduled, copyOf(claimed(98 * HOUR), HOUR + ms)));
    expect(answers).toEqual(["unknown", "due"]);
  });

  test.each([
    ["the server's clock", 98 * HOUR, 0.5 * HOUR, "done"],
    ["the server's clock", 100 * HOUR, 2 * HOUR, "due"],
    ["the host's clock if the server has none", 98 * HOUR, undefined, "due"],
    ["the host's clock if the server has none", 102 * HOUR, undefined, "done"],
    ["the host's clock if the server's was set back", 98 * HOUR, -HOUR, "due"],
  ])("for a period goes by %s", (_, claimedMs, ageMs, answer) => {
    expect(answerOf(period, copyOf(claimed(claimedMs), HOUR, ageMs))).toBe(answer);
  });

  test("for a period is unknown if the server lost data within the period", () => {
    expect(answerOf(period, copyOf(NO_JOB, HOUR - 1))).toBe("unknown");
  });
});

describe("a run that was claimed", () => {
  const after = (record: JobRecord, state: Outcome | "retrying", attempt: number): JobRecord =>
    withRun(record, {
      scheduledMs: HOUR,
      attempt,
      outcome: state === "retrying" ? "failed" : state,
      startedMs: HOUR,
      endedMs: ["retrying", "failed", "succeeded"].includes(state) ? HOUR : undefined,
      retryMs: state === "retrying" ? 2 * HOUR : undefined,
      label: "web-1",
      token: attempt,
      missed: 0,
      reason: undefined,
      revision: attempt,
    });
  const RETRIES = 3;
  const withRetries = {
    ...NO_JOB,
    claim: { scheduledMs: HOUR, retries: { maxAttempts: RETRIES, windowMs: HOUR }, revision: 1 },
  };

  test.each<[Outcome | "retrying", number, boolean, boolean]>([
    ["running", 1, false, true],
    ["running", 3, false, false],
    ["retrying", 2, false, true],
    ["timed-out", 1, false, true],
    ["failed", 1, false, false],
    ["succeeded", 1, false, false],
    ["skipped", 1, true, true],
    ["skipped", 0, false, false],
  ])(
    "and is %s in attempt %i may start again: %s without retries, %s with",
    (outcome, attempt, once, retries) => {
      const record = after(withRetries, outcome, attempt);
      expect([ONCE, RETRIES].map((retry) => mayStartAgain(record, HOUR, retry))).toEqual([once, retries]);
    },
  );

  test("does not start again after an earlier attempt has succeeded late", () => {
    const record = after(after(withRetries, "retrying", 2), "succeeded", 1);
    expect(mayStartAgain(record, HOUR, RETRIES)).toBe(false);
  });

  test.each<[Outcome | "retrying", Outcome, boolean]>([
    ["skipped", "skipped", true],
    ["skipped", "failed", false],
    ["retrying", "failed", true],
    ["retrying", "succeeded", false],
  ])("and is %s may start again after an operator's repeat that has %s: %s", (state, outcome, mayStart) => {
    const record = after(withRetries, state, 1);
    const [run] = record.runs as [RunEntry];
    const repeat = {
      ...run,
      scheduledMs: undefined,
      forMs: HOUR,
      startedMs: 2 * HOUR,
      token: 9,
      revision: 9,
    };
    expect(mayStartAgain(withRun(record, { ...repeat, outcome }), HOUR, RETRIES)).toBe(mayStart);
  });

  test("and is retried, but then withdrawn, counts an attempt that was still running as interrupted", () => {
    const [earlier] = after(withRetries, "running", 1).runs as [RunEntry];
    expect(withdrawalOf({ ...earlier, attempt: 2 }, earlier, "forgotten")).toMatchObject({
      outcome: "interrupted",
      isWithdrawn: true,
    });
  });

  test("and is withdrawn leaves its period due, even after a manual run", () => {
    const record = after(withRetries, "skipped", 1);
    const [withdrawn] = record.runs as [RunEntry];
    const manual = { ...withdrawn, scheduledMs: undefined, outcome: "succeeded", revision: 99 } as const;
    const period = { kind: "period", apartMs: HOUR } as const;
    expect(answerOf(period, copyOf(withRun(record, manual), 2 * HOUR, 0))).toBe("due");
  });

  test("has the median age, so that one clock that has jumped does not spread its error", () => {
    const record = claimed(1);
    expect(agreedClaimAgeMs([copyOf(record, 0, 40), copyOf(record, 0, 10), "fault"], record, 12)).toBe(11);
  });
});
