/** `quorum-lock jobs`: shows jobs and their recent runs, or removes a job. */
import type { Locker } from "../../../core/api/locker.js";
import { formatValue } from "../../../core/errors/errors.js";
import { createJobs } from "../../../jobs/create-jobs.js";
import type { JobReport, RunReport } from "../../../jobs/records/job-report.js";
import { OUTCOMES } from "../../../jobs/rules/job-record.js";
import type { Arguments } from "../command-spec.js";
import { readCommonOptions } from "../common-options.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { jobDetailText, jobListText } from "../output/job-text.js";
import { field, list, oneOf, printJson, printJsonList, toJson, type JsonFields } from "../output/json.js";
import { withOperatorLocker } from "../open-locker.js";
import { usage } from "../parse-arguments.js";
import { canRedraw, print } from "../output/terminal.js";
import { findJobs, missingJobsText } from "../../diagnosis/find-jobs.js";
import { jobRow, type JobRow } from "../../diagnosis/job-summary.js";

const RUN: JsonFields<RunReport> = {
  scheduledAt: field("string | null", "the scheduled time; null for a manual run", "scheduledAt"),
  repeatOf: field("string | null", "the scheduled time that a manual run repeats", "repeatOf"),
  outcome: field(oneOf(...OUTCOMES), "interrupted: it may have stopped halfway", "outcome"),
  attempt: field("integer", "counts from 1; 0 if it was skipped", "attempt"),
  startedAt: field("string | null", "when that attempt started", "startedAt"),
  endedAt: field("string | null", "when it ended", "endedAt"),
  label: field("string", "the host that ran or skipped it", "label"),
  token: field("token | null", "the fencing token", "token"),
  interrupted: field(
    "object | null",
    "the label and the token of the last earlier attempt that was interrupted",
    ({ interrupted }) => interrupted && { label: interrupted.label, token: String(interrupted.token) },
  ),
  missed: field("integer", "how many runs were missed just before this one", "missed"),
  reason: field("string | null", "the truncated error, or the reason for a skip", "reason"),
};

const JOB: JsonFields<JobReport> = {
  name: field("string", "the name of the job", "name"),
  state: field(
    "string",
    'the outcome of the latest run, "retrying", or "scheduled" if none has started',
    "state",
  ),
  problems: field("string[]", "any of failed, hung, skipped, overdue, blocked and corrupt", "problems"),
  cron: field("string | null", "the schedule; null if scheduled externally", "cron"),
  timeZone: field("string | null", "its time zone", "timeZone"),
  nextRunAt: field("string | null", "the next scheduled time, in the past if that run is due", "nextRunAt"),
  retryAt: field("string | null", "when the next attempt is due; null if no retry is pending", "retryAt"),
  scheduledAt: field("string | null", "the scheduled time of the last run", "scheduledAt"),
  lastRun: field(
    "object | null",
    "the run that started last, with the same fields as in runs",
    ({ lastRun }) => lastRun && toJson(lastRun, RUN),
  ),
  succeededAt: field("string | null", "the end of the last run that succeeded", "succeededAt"),
  lastFailure: field(
    "object | null",
    "the last attempt that failed, with the same fields as in runs",
    ({ lastFailure }) => lastFailure && toJson(lastFailure, RUN),
  ),
  skippedAt: field("string | null", "the skipped run's time, if problems includes skipped", "skippedAt"),
  corruption: field("string | null", "what is wrong with a corrupt job record", "corruption"),
  runs: list("the last ten runs, the most recent first", ({ runs }) => runs, RUN),
};

export const fields: JsonFields<readonly JobReport[]> = {
  jobs: list("sorted by name", (all) => all, JOB),
  complete: field(
    "boolean",
    "false if jobs may be missing, because too few backends could list them",
    () => true,
  ),
};

export async function jobs(args: Arguments): Promise<number> {
  const name = args.positional("NAME");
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

  if (asJson) printJson([job], fields);
  else print(jobDetailText(job));
  return job.problems.length > 0 ? EXIT.problem.code : EXIT.ok.code;
}

/** Keeps no reports, because an application that names its jobs after customers may have a great many. */
async function showAllJobs(locker: Locker, asJson: boolean): Promise<number> {
  const search = findJobs(locker);
  let count = 0;
  let code: number = EXIT.ok.code;
  async function* reports(): AsyncGenerator<JobReport> {
    for await (const report of search) {
      count++;
      if (report.problems.length > 0) code = EXIT.problem.code;
      yield report;
    }
  }

  if (asJson)
    await printJsonList({ name: "jobs", elements: reports(), fields: JOB }, () => ({
      complete: search.fault === undefined,
    }));
  else await printTable(reports());

  const { fault } = search;
  if (fault !== undefined) {
    // Without any job, the backend's own error explains more, such as a wrong password or the loss of the quorum.
    throw count === 0 ? fault : new CommandLineError(EXIT.unavailable, missingJobsText(fault));
  }
  if (count === 0 && !asJson && canRedraw()) print("no jobs");
  return code;
}

async function printTable(reports: AsyncIterable<JobReport>): Promise<void> {
  const rows: JobRow[] = [];
  for await (const report of reports) rows.push(jobRow(report));
  if (rows.length > 0) print(jobListText(rows));
}

async function forgetJob(locker: Locker, name: string, asJson: boolean): Promise<number> {
  if ((await createJobs(locker).forget(name)) === undefined) throw noSuchJob(name);

  if (asJson)
    printJson(
      [await createJobs(locker).get(name)].filter((job) => job !== undefined),
      fields,
    );
  else print(`job ${formatValue(name)} was removed`);
  return EXIT.ok.code;
}

function noSuchJob(name: string): CommandLineError {
  return new CommandLineError(EXIT.problem, `there is no job ${formatValue(name)}`);
}
