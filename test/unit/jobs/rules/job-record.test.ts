import fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  mergeJobs,
  NO_JOB,
  OUTCOMES,
  withRun,
  withSkip,
  withTombstone,
  type JobRecord,
  type RunEntry,
} from "../../../../src/jobs/rules/job-record.js";
import {
  MAX_CRON_LENGTH,
  MAX_JOB_TEXT_LENGTH,
  storedLabel,
  storedReason,
} from "../../../../src/jobs/rules/job-limits.js";
import { MAX_RETRIES } from "../../../../src/jobs/run/run-options.js";
import { formatStoredJob, parseStoredJob } from "../../../../src/jobs/records/job-record-text.js";

const small = fc.integer({ min: 1, max: 5 });
const optional = <T>(value: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> =>
  fc.option(value, { nil: undefined });
const label = fc.constantFrom("web-1", "wéb-2");
const plain = { noNullPrototype: true };

const run: fc.Arbitrary<RunEntry> = fc.record(
  {
    scheduledMs: small,
    forMs: optional(small),
    previousMs: optional(small),
    attempt: small,
    isWithdrawn: optional(fc.constant(true as const)),
    outcome: fc.constantFrom(...OUTCOMES),
    startedMs: small,
    endedMs: optional(small),
    retryMs: optional(small),
    interrupted: optional(fc.record({ label, token: small }, plain)),
    label,
    token: small,
    missed: small,
    reason: optional(fc.string({ unit: "binary" })),
    revision: small,
  },
  plain,
);

const retries = fc.record({ maxAttempts: fc.integer({ min: 2, max: 5 }), windowMs: optional(small) }, plain);
const claim = fc.record({ scheduledMs: small, revision: small, retries: optional(retries) }, plain);

const record: fc.Arbitrary<JobRecord> = fc
  .record({
    claim: optional(claim),
    schedule: optional(
      fc.record(
        {
          cron: fc.constantFrom("0 3 * * *", "0 4 * * *"),
          timeZone: fc.constant("UTC"),
          sinceMs: small,
          nextMs: fc.oneof(small, fc.constant(Infinity)),
          label,
          revision: small,
        },
        plain,
      ),
    ),
    fence: small,
    runs: fc.array(run, { maxLength: 4 }),
    tombstone: optional(
      fc.record({ revision: fc.constantFrom(1, 2), voided: fc.constant(undefined) }, plain),
    ),
  })
  .map(({ runs, ...parts }) => runs.reduce(withRun, mergeJobs(NO_JOB, parts)));

const RUNNING: RunEntry = {
  scheduledMs: 1_000,
  attempt: 1,
  outcome: "running",
  startedMs: 1_000,
  endedMs: undefined,
  label: "web-1",
  token: 10,
  missed: 0,
  reason: undefined,
  revision: 10,
};

function textOf(stored: JobRecord): string {
  return formatStoredJob({ record: stored, claimedMs: 1, rebuiltMs: undefined });
}

describe("merging job records", () => {
  test("is commutative, associative and idempotent", () => {
    fc.assert(
      fc.property(record, record, record, (a, b, c) => {
        expect(mergeJobs(a, b)).toEqual(mergeJobs(b, a));
        expect(mergeJobs(mergeJobs(a, b), c)).toEqual(mergeJobs(a, mergeJobs(b, c)));
        expect(mergeJobs(a, a)).toEqual(a);
      }),
      { numRuns: 1_000 },
    );
  });

  test("keeps the claim with fewer retries if two are otherwise the same", () => {
    const claimOf = (maxAttempts: number): JobRecord => ({
      ...NO_JOB,
      claim: { scheduledMs: 1, revision: 1, retries: { maxAttempts, windowMs: undefined } },
    });
    expect(mergeJobs(claimOf(2), claimOf(3))).toEqual(claimOf(2));
    expect(mergeJobs(claimOf(3), claimOf(2))).toEqual(claimOf(2));
  });

  test("lets a late host complete its own attempt, but not hide a newer one", () => {
    const retried = withRun(withRun(NO_JOB, RUNNING), { ...RUNNING, attempt: 2, token: 20, revision: 20 });
    const late = withRun(NO_JOB, { ...RUNNING, outcome: "failed", endedMs: 9_000 });
    expect(mergeJobs(retried, late)).toMatchObject({ runs: [{ attempt: 2 }], lastFailure: { attempt: 1 } });
  });

  test("prefers a run to a skip that another host reported for the same time", () => {
    const skipped = withSkip(NO_JOB, { scheduledMs: 1_000, reason: "unreachable", label: "web-2" }, 5_000);
    expect(withRun(skipped, RUNNING).runs).toEqual([RUNNING]);
  });

  test("keeps ten runs, including a hung one behind any number of skips", () => {
    let job = withRun(NO_JOB, RUNNING);
    for (let i = 2; i < 30; i++)
      job = withSkip(job, { scheduledMs: i * 1_000, reason: "hung", label: "a" }, 0);
    expect(job.runs).toHaveLength(10);
    expect(job.runs.at(-1)).toEqual(RUNNING);
  });
});

describe("forgetting a job", () => {
  const claimedAt = (scheduledMs: number, revision: number): JobRecord => ({
    ...NO_JOB,
    claim: { scheduledMs, revision },
  });

  test("keeps a claim that was made while the command was in flight", () => {
    const forgotten = withTombstone(claimedAt(1_000, 1), 5_000, 2_000);
    expect(mergeJobs(forgotten, claimedAt(9_000, 2)).claim?.scheduledMs).toBe(9_000);
  });

  test("voids a claim in the future, also against a stale copy and after forgetting again", () => {
    const stale = claimedAt(1e9, 1);
    const twice = withTombstone(withTombstone(stale, 5_000, 2_000), 6_000, 2_000);
    expect(mergeJobs(twice, stale).claim?.scheduledMs).toBe(5_000);
  });
});

describe("the text of a job record", () => {
  test("is ASCII, and is parsed to the same record", () => {
    fc.assert(
      fc.property(record, (job) => {
        expect(textOf(job)).toMatch(/^[ -~]+$/);
        expect(parseStoredJob(textOf(job))).toEqual({ kind: "valid", job: { record: job, claimedMs: 1 } });
      }),
    );
  });

  test.each(["x", "😀", '"', "\0"])("fits every store when all its texts consist of %j", (character) => {
    const [ms, revision] = [2e14, 2 ** 53];
    const longLabel = storedLabel(character.repeat(1_000));
    const entry = (i: number): RunEntry => ({
      scheduledMs: undefined,
      forMs: ms + i,
      previousMs: ms,
      attempt: 1_000_000,
      outcome: "interrupted",
      startedMs: ms,
      endedMs: ms,
      label: longLabel,
      token: revision,
      missed: 1_000,
      reason: storedReason(character.repeat(1_000)),
      revision,
    });
    const cron = "0".repeat(MAX_CRON_LENGTH);
    const longest: JobRecord = {
      claim: { scheduledMs: ms, revision },
      schedule: {
        cron,
        timeZone: "America/Argentina/ComodRivadavia",
        sinceMs: ms,
        nextMs: ms,
        label: longLabel,
        revision,
      },
      fence: revision,
      runs: Array.from({ length: 10 }, (_, i) => entry(i)),
      lastSuccess: { ...entry(0), reason: undefined },
      lastFailure: entry(0),
      tombstone: { revision, voided: { afterMs: ms, revision } },
    };
    const text = formatStoredJob({ record: longest, claimedMs: ms, rebuiltMs: ms });
    expect(text.length).toBeLessThanOrEqual(MAX_JOB_TEXT_LENGTH);

    // Only a scheduled run has retries.
    const retried = ({ forMs, ...rest }: RunEntry): RunEntry => ({
      ...rest,
      scheduledMs: forMs,
      attempt: 9_999,
      handovers: 9_999,
      outcome: "handed-over",
      isWithdrawn: true,
      retryMs: ms,
      interrupted: { label: longLabel, token: revision },
    });
    const lastSuccess = {
      ...retried(entry(0)),
      reason: undefined,
      retryMs: undefined,
      isWithdrawn: undefined,
    };
    const withRetries = {
      ...longest,
      claim: { scheduledMs: ms, retries: { maxAttempts: MAX_RETRIES + 1, windowMs: ms }, revision },
      runs: longest.runs.map(retried),
      lastSuccess,
      lastFailure: retried(entry(0)),
    };
    expect(formatStoredJob({ record: withRetries, claimedMs: ms, rebuiltMs: ms }).length).toBeLessThanOrEqual(
      MAX_JOB_TEXT_LENGTH,
    );

    // The tombstone would erase these optional fields.
    const kept = {
      schedule: longest.schedule,
      runs: [entry(0)],
    };
    expect(parseStoredJob(textOf({ ...NO_JOB, ...kept }))).toMatchObject({ job: { record: kept } });
  });

  test("is refused if a flag is anything but true or false", () => {
    const text = textOf(withRun(NO_JOB, { ...RUNNING, isWithdrawn: true }));
    expect(parseStoredJob(text.replace("true", '"true"'))).toMatchObject({
      kind: "newer-format",
      problem: expect.stringContaining("is not true or false"),
    });
  });

  test("never makes the parser throw, whatever replaces one of its values", () => {
    const text = textOf(withRun({ ...NO_JOB, claim: { scheduledMs: 1, revision: 1 } }, RUNNING));
    const values = [...text.matchAll(/(?<=":)("[^"]*"|\d+)/g)];
    fc.assert(
      fc.property(fc.constantFrom(...values), fc.json(), ({ index, 0: value }, replacement) => {
        const parsed = parseStoredJob(text.slice(0, index) + replacement + text.slice(index + value.length));
        if (parsed.kind === "valid") expect(parseStoredJob(formatStoredJob(parsed.job))).toEqual(parsed);
      }),
      { numRuns: 1_000 },
    );
  });

  test.each([
    ["", "it is not JSON"],
    ["null", "it is not an object"],
    ['{"format":1,"runs":[', "it is not JSON"],
    ["{}", "its field format is not an integer"],
  ])("%j is corrupt because %s", (text, problem) => {
    expect(parseStoredJob(text)).toEqual({ kind: "corrupt", problem });
  });

  test.each([
    ['{"format":2}', "it has format 2"],
    ['{"format":1}', "its field server is not an object"],
    ['{"format":1,"server":{"zone":1},"runs":[]}', 'its field "server.zone" is unknown'],
    ['{"format":1.5}', "its field format is not an integer"],
    ['{"format":1,"server":{},"runs":{}}', "its field runs is not a list"],
    ['{"format":1,"server":{},"runs":[1]}', "its field runs[0] is not an object"],
  ])("%j is left to a newer version because %s", (text, problem) => {
    expect(parseStoredJob(text)).toEqual({ kind: "newer-format", problem });
  });
});
