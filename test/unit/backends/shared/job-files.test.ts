import { expect, test } from "vitest";
import { jobFileOf, JobRotation, mayPurgeJob } from "../../../../src/backends/shared/job-files.js";
import { fakeClock } from "../fake-clock.js";

test.each([
  [5_000, 4_999, false],
  [5_000, 5_000, true],
  [5_000, 1e12, true],
  [5_000.5, 5_000, false],
  [undefined, 1e12, false],
])(
  "a record that is retained until %s may be purged when the clock is at least at %i: %s",
  (until, atLeastMs, may) => {
    const now = { atLeastMs, atMostMs: atLeastMs + 2_000 };
    expect(mayPurgeJob({ text: jobFileOf("{}", until) }, now)).toBe(may);
  },
);

test("examines one share of the records a minute, however often it is asked or however long it was idle", async () => {
  const advance = fakeClock();
  const rotation = new JobRotation();
  const names = Array.from({ length: 10_000 }, (_, i) => `job-${i}`);
  const examinedAfter = async (ms: number): Promise<number> => {
    advance(ms);
    return (await rotation.next(async () => names)).length;
  };

  const share = await examinedAfter(0);
  expect(share).toBeGreaterThan(0);
  expect(await examinedAfter(59_999)).toBe(0);
  expect(await examinedAfter(1)).toBe(share);
  expect(await examinedAfter(3_600_000)).toBe(share);
  expect(await examinedAfter(1)).toBe(0);
});
