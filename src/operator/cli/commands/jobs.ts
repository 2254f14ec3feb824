/** `quorum-lock jobs`: shows jobs and their recent runs, or removes a job. */
import type { Locker } from "../../../core/api/locker.js";
import { formatValue } from "../../../core/errors/errors.js";
import { createJobs } from "../../../jobs/create-jobs.js";
import { usage, type Arguments } from "../arguments.js";
import { readCommonOptions } from "../common-options.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { jobDetailText, jobListText } from "../output/job-text.js";
import { withOperatorLocker } from "../open-locker.js";
import { canRedraw, print, printJson } from "../output/terminal.js";
import { findAllJobs, missingJobsText } from "../../diagnosis/find-jobs.js";
import { jobRow } from "../../diagnosis/job-summary.js";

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

async function showAllJobs(locker: Locker, asJson: boolean): Promise<number> {
  const { reports, fault } = await findAllJobs(locker);
  if (asJson) printJson({ jobs: reports, complete: fault === undefined });
  else if (reports.length > 0) print(jobListText(reports.map(jobRow)));
  else if (fault === undefined && canRedraw()) print("no jobs");

  if (fault !== undefined) {
    // Without any job, the backend's own error explains more, such as a wrong password or the loss of the quorum.
    throw reports.length === 0 ? fault : new CommandLineError(EXIT.unavailable, missingJobsText(fault));
  }
  return reports.some(({ problems }) => problems.length > 0) ? EXIT.problem.code : EXIT.ok.code;
}

async function forgetJob(locker: Locker, name: string, asJson: boolean): Promise<number> {
  if ((await createJobs(locker).forget(name)) === undefined) throw noSuchJob(name);

  if (asJson) printJson({ jobs: [], complete: true });
  else print(`job ${formatValue(name)} was removed`);
  return EXIT.ok.code;
}

function noSuchJob(name: string): CommandLineError {
  return new CommandLineError(EXIT.problem, `there is no job ${formatValue(name)}`);
}
