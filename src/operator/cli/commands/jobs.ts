/** `quorum-lock jobs`: shows jobs and their recent runs, or removes a job. */
import type { Locker } from "../../../core/api/locker.js";
import { formatValue } from "../../../core/errors/errors.js";
import { createJobs } from "../../../jobs/create-jobs.js";
import { usage, type Arguments } from "../arguments.js";
import { readCommonOptions } from "../common-options.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { jobDetailText, jobListText } from "../output/job-text.js";
import { withOperatorLocker } from "../open-locker.js";
import { isTerminal, print, printJson } from "../output/terminal.js";
import { findJobs, missingJobsText } from "../../diagnosis/find-jobs.js";
import { jobRow, type JobRow } from "../../diagnosis/job-summary.js";

export async function jobs(args: Arguments): Promise<number> {
  const name = args.words[0] ?? "";
  const forgotten = args.one("forget");
  if (forgotten !== undefined && name !== "")
    throw usage("jobs", "specify the job only once: jobs --forget NAME");

  return withOperatorLocker(await readCommonOptions(args), (locker) => {
    if (forgotten !== undefined) return forgetJob(locker, forgotten, args.has("json"));
    return name === "" ? showAllJobs(locker, args.has("json")) : showJob(locker, name, args.has("json"));
  });
}

async function showJob(locker: Locker, name: string, asJson: boolean): Promise<number> {
  const job = await createJobs(locker).get(name);
  if (job === undefined) throw noSuchJob(name);

  if (asJson) printJson({ jobs: [job], complete: true });
  else print(jobDetailText(job));
  return job.problems.length > 0 ? EXIT.problem.code : EXIT.ok.code;
}

/** Keeps no reports, because an application that names its jobs after customers may have a great many. */
async function showAllJobs(locker: Locker, asJson: boolean): Promise<number> {
  const search = findJobs(locker);
  const rows: JobRow[] = [];
  let isEmpty = true;
  let hasProblems = false;
  for await (const report of search) {
    if (asJson) print(`${isEmpty ? '{"jobs":[' : ","}${JSON.stringify(report)}`);
    else rows.push(jobRow(report));
    isEmpty = false;
    hasProblems ||= report.problems.length > 0;
  }

  const { fault } = search;
  const complete = fault === undefined;
  if (!isEmpty) print(asJson ? `],"complete":${complete}}` : jobListText(rows));
  else if (asJson) printJson({ jobs: [], complete });
  else if (complete && isTerminal()) print("no jobs");

  if (fault !== undefined) {
    // Without any job, the backend's own error explains more, such as a wrong password or the loss of the
    // quorum.
    throw isEmpty ? fault : new CommandLineError(EXIT.unavailable, missingJobsText(fault));
  }
  return hasProblems ? EXIT.problem.code : EXIT.ok.code;
}

async function forgetJob(locker: Locker, name: string, asJson: boolean): Promise<number> {
  const job = await createJobs(locker).forget(name);
  if (job === undefined) throw noSuchJob(name);

  if (asJson) printJson({ jobs: [job], complete: true });
  else print(`job ${formatValue(name)} was removed`);
  return EXIT.ok.code;
}

function noSuchJob(name: string): CommandLineError {
  return new CommandLineError(EXIT.problem, `there is no job ${formatValue(name)}`);
}
