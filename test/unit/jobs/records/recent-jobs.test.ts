import { expect, test } from "vitest";
import { RecentJobs, type RecentJob } from "../../../../src/jobs/records/recent-jobs.js";

function remembered() {
  const clock = { nowMs: 50_000 };
  const jobs = new RecentJobs<number>(() => clock.nowMs);
  jobs.remember("job", { wallMs: 7_000, readAtMs: clock.nowMs } as RecentJob<number>);
  return { clock, jobs };
}

test.each([
  [0, 7_000],
  [1_000, 8_000],
  [1_001, undefined],
  [3_600_000, undefined],
])("%i ms after a read, its record serves a write with the store's clock at %s", (ms, wallMs) => {
  const { clock, jobs } = remembered();
  clock.nowMs += ms;
  expect(jobs.take("job")?.wallMs).toBe(wallMs);
});

test("a record serves only one write", () => {
  const { jobs } = remembered();
  expect([jobs.take("job"), jobs.take("job")]).toEqual([expect.anything(), undefined]);
});
