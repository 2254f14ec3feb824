import { afterEach, expect, test, vi } from "vitest";
import { jobDetailText, jobListText, jobText } from "../../../src/cli/output/job-text.ts";
import type { JobReport } from "../../../src/locker/report/job.ts";

afterEach(() => void vi.unstubAllEnvs());

function jobDueIn(ms: number): JobReport {
  const job = { name: "report", state: "scheduled", problems: [], missed: 0, runs: [] };
  return { ...job, nextRunAt: new Date(Date.now() + ms) } as unknown as JobReport;
}

test("a next run in the past is marked as due, even before it counts as overdue", () => {
  expect(jobText(jobDueIn(-5_000))).toMatch(/; next run due since [\d: -]+$/);
  expect(jobText(jobDueIn(60_000))).toMatch(/; next [\d: -]+$/);
});

test.skipIf(process.platform === "win32").each([
  ["Asia/Tokyo", "Asia/Tokyo"],
  ["XYZ-3", "UTC+03:00"],
])("with TZ=%s, the output says that its times are %s", (zone, shown) => {
  vi.stubEnv("TZ", zone);
  const job = jobDueIn(60_000);
  for (const text of [jobListText([job]), jobDetailText(job)])
    expect(text).toContain(`All times are ${shown}.`);
});
