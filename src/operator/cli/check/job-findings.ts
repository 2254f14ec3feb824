/** What `check` says about jobs. A failing job is the application's problem, so it is only a warning. */
import type { Locker } from "../../../core/api/locker.js";
import { LASTING_FAULTS } from "../../../core/errors/errors.js";
import type { JobReport } from "../../../jobs/records/job-report.js";
import { isFormatError } from "../../../jobs/records/job-store.js";
import { findJobs, missingJobsText } from "../../diagnosis/find-jobs.js";
import { jobRow, statusOfCounts } from "../../diagnosis/job-summary.js";
import type { CheckFinding, CheckReport } from "../../diagnosis/diagnose.js";

const MAX_NAMED_JOBS = 5;
const SEE_JOBS = "run quorum-lock jobs";

export async function jobFindings(locker: Locker, report: CheckReport): Promise<readonly CheckFinding[]> {
  // The listing would only fail, after another round of timeouts.
  const responding = report.backends.filter(({ state }) => state === "voting" || state === "quarantined");
  if (responding.length < report.quorum) return [];

  const search = findJobs(locker);
  const all = await findingsAbout(search);
  // Quarantined backends may have lost the records of failing jobs.
  const found = all.filter(({ level }) => level !== "good" || report.votes >= report.quorum);
  const { fault } = search;
  // With no sign of a job, the application probably has none. A record in a newer format is such a sign.
  if (fault === undefined || (all.length === 0 && !isFormatError(fault))) return found;
  // A store that can't list jobs would get the warning forever.
  if (LASTING_FAULTS.has(fault.code))
    return found.map((each) => ({ ...each, text: `${each.text}; others may be missing` }));
  return [...found, { level: "warning", topic: "jobs", text: missingJobsText(fault), remedy: SEE_JOBS }];
}

async function findingsAbout(reports: AsyncIterable<JobReport>): Promise<readonly CheckFinding[]> {
  const counts = { total: 0, unhealthy: 0 };
  const names: string[] = [];
  for await (const report of reports) {
    counts.total++;
    if (report.problems.length === 0) continue;

    counts.unhealthy++;
    if (names.length === MAX_NAMED_JOBS) continue;
    const { name, status } = jobRow(report);
    names.push(`${name} (${status.text})`);
  }

  if (counts.total === 0) return [];
  const { text } = statusOfCounts(counts);
  if (counts.unhealthy === 0) return [{ level: "good", topic: "jobs", text, remedy: undefined }];

  if (counts.unhealthy > MAX_NAMED_JOBS) names.push("…");
  return [{ level: "warning", topic: "jobs", text: `${text}: ${names.join(", ")}`, remedy: SEE_JOBS }];
}
