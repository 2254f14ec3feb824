import { describe, expect, test } from "vitest";
import { NO_JOB, withRun } from "../../../../src/jobs/rules/job-record.js";
import { isTooEarly, msUntilRetry, pendingRetry } from "../../../../src/jobs/rules/retry.js";

const DAY = 86_400_000;

describe("a retry that is due 10 seconds after a failure", () => {
  const retry = { scheduledMs: 0, failedMs: DAY, retryMs: DAY + 10_000 };
  const record = withRun(
    { ...NO_JOB, claim: { scheduledMs: 0, retries: { maxAttempts: 3, windowMs: undefined }, revision: 1 } },
    {
      scheduledMs: 0,
      attempt: 1,
      outcome: "failed",
      startedMs: DAY,
      endedMs: DAY,
      retryMs: retry.retryMs,
      label: "web-1",
      token: 1,
      missed: 0,
      reason: "503",
      revision: 1,
    },
  );

  test.each([
    ["is a day behind", 0, 10_000],
    ["shows a time before it", DAY + 9_999, 1],
    ["shows its time", DAY + 10_000, 0],
    ["shows a time long after it", 9 * DAY, 0],
  ])("keeps a host whose clock %s waiting for no more than that", (_, nowMs, waitMs) => {
    expect(pendingRetry(record)).toEqual(retry);
    expect(msUntilRetry(retry, nowMs)).toBe(waitMs);
    expect(isTooEarly(record, 0, { awaited: undefined, nowMs })).toBe(waitMs > 0);
    expect(isTooEarly(record, 0, { awaited: retry, nowMs })).toBe(false);
  });

  test("is too early for a host that has only waited for the retry before it", () => {
    expect(isTooEarly(record, 0, { awaited: { ...retry, retryMs: DAY }, nowMs: DAY })).toBe(true);
  });

  test("doesn't hold up the next run", () => {
    expect(isTooEarly(record, DAY, { awaited: undefined, nowMs: DAY })).toBe(false);
  });
});
