/**
 * What an operator sees of a job: its status, why, and where it belongs in a list. `jobs`, `check`, `inspect`
 * and the dashboard all use this, so they agree. All strings are printable.
 */
import { formatMs } from "../../core/errors/format.js";
import type { JobProblem, JobReport, RunReport } from "../../jobs/records/job-report.js";
import { MAX_RUNS } from "../../jobs/rules/job-record.js";
import { ageText, keyText, printable, roughMs, timeText } from "./text.js";
import type { Status } from "./tone.js";

export interface JobSummary extends JobRow {
  readonly report: JobReport;
}

/** What a list shows of a job. It takes a fraction of the memory of a report. */
export interface JobRow {
  readonly name: string;
  /** A few words, such as "ok" or "failed, retrying". */
  readonly status: Status;
  /** One sentence for each problem, the most serious first. Empty for a healthy job. */
  readonly problems: readonly string[];
  /** When the last run started, such as "7h ago". */
  readonly lastRun: string;
  readonly host: string;
  /** Such as "in 16h", "retry in 5m" or "3m late". */
  readonly nextRun: string;
  /** Oldest first. */
  readonly recentRuns: readonly Outcome[];
}

export interface JobCounts {
  readonly total: number;
  readonly unhealthy: number;
}

export interface Outcome extends Status {
  /** One character, which stands for the outcome where colours can't. */
  readonly mark: string;
}

export interface RunSummary {
  readonly scheduled: string;
  readonly started: string;
  readonly took: string;
  readonly host: string;
  readonly attempt: string;
  readonly outcome: Outcome;
  /** The error, and anything else that is unusual about the run. May be empty. */
  readonly details: string;
}

export const OUTCOMES: Readonly<Record<RunReport["outcome"], Outcome>> = {
  succeeded: { mark: ".", text: "ok", tone: "good" },
  failed: { mark: "F", text: "failed", tone: "bad" },
  "timed-out": { mark: "T", text: "timed out", tone: "bad" },
  interrupted: { mark: "I", text: "interrupted", tone: "bad" },
  "handed-over": { mark: "H", text: "handed over", tone: "active" },
  skipped: { mark: "S", text: "skipped", tone: "doubtful" },
  running: { mark: "R", text: "running", tone: "active" },
};
const STATES = { ...OUTCOMES, retrying: { text: "retrying", tone: "doubtful" } } as const;

/** The most serious first. The first three stop all later runs. */
const PROBLEMS: readonly JobProblem[] = ["hung", "blocked", "overdue", "failed", "skipped", "corrupt"];
const NONE = "-";

export function summarizeJobs(reports: readonly JobReport[]): readonly JobSummary[] {
  return byUrgency(reports.map(summarizeJob));
}

/** Jobs with a problem first, and otherwise by name. */
export function byUrgency<Row extends JobRow>(jobs: readonly Row[]): readonly Row[] {
  const rank = ({ problems }: JobRow): number => (problems.length > 0 ? 0 : 1);
  return jobs.toSorted((a, b) => rank(a) - rank(b) || (a.name < b.name ? -1 : 1));
}

export function summarizeJob(report: JobReport): JobSummary {
  return { report, ...jobRow(report) };
}

export function jobRow(report: JobReport): JobRow {
  const problems = PROBLEMS.filter((problem) => report.problems.includes(problem));
  return {
    name: keyText(report.name),
    status: statusOf(report, problems[0]),
    problems: problems.map((problem) => problemText(report, problem)),
    lastRun: report.lastRun?.startedAt === undefined ? NONE : `${ageText(report.lastRun.startedAt)} ago`,
    host: report.lastRun === undefined ? NONE : keyText(report.lastRun.label),
    nextRun: nextRunText(report),
    recentRuns: report.runs.map(({ outcome }) => OUTCOMES[outcome]).toReversed(),
  };
}

/** Such as "2 of 5 jobs need attention". */
export function jobsStatus(jobs: readonly JobSummary[]): Status {
  const unhealthy = jobs.filter(({ problems }) => problems.length > 0).length;
  return statusOfCounts({ total: jobs.length, unhealthy });
}

export function statusOfCounts({ total, unhealthy }: JobCounts): Status {
  const all = `${total} ${total === 1 ? "job" : "jobs"}`;

  if (total === 0) return { text: "no jobs", tone: "neutral" };
  if (unhealthy === 0) return { text: `${all}, none failing`, tone: "good" };
  return {
    text: `${unhealthy} of ${all} ${unhealthy === 1 ? "needs" : "need"} attention`,
    tone: "bad",
  };
}

/** The labelled facts at the top of a job's details. */
export function jobFacts(job: JobReport): readonly (readonly [label: string, text: string])[] {
  const { cron, timeZone = "", nextRunAt, retryAt, succeededAt, lastFailure } = job;
  const past = (moment: Date): string => `${timeText(moment)} (${ageText(moment)} ago)`;
  const schedule = cron === undefined ? "set by an external scheduler" : printable(`${cron} (${timeZone})`);

  const facts: (readonly [string, string])[] = [["Schedule", schedule]];
  if (retryAt !== undefined) facts.push(["Next retry", `${timeText(retryAt)} (${dueText(retryAt)})`]);
  if (nextRunAt !== undefined) facts.push(["Next run", `${timeText(nextRunAt)} (${dueText(nextRunAt)})`]);
  facts.push(["Last success", succeededAt === undefined ? "none recorded" : past(succeededAt)]);
  if (lastFailure?.startedAt !== undefined && !job.problems.includes("failed")) {
    facts.push(["Last failure", `${past(lastFailure.startedAt)}, ${resultText(lastFailure)}`]);
  }
  return facts;
}

export function summarizeRun(run: RunReport): RunSummary {
  const { scheduledAt, startedAt, endedAt, label, attempt, outcome, missed, repeatOf } = run;
  const untilMs = endedAt?.getTime() ?? (outcome === "running" ? Date.now() : undefined);
  const tookMs = startedAt === undefined || untilMs === undefined ? undefined : untilMs - startedAt.getTime();
  const details = [
    reasonText(run),
    run.interrupted &&
      `an earlier attempt was interrupted on ${keyText(run.interrupted.label)} (token ${run.interrupted.token})`,
    repeatOf === undefined ? undefined : `repeats the run of ${timeText(repeatOf)}`,
    missed === 0 ? undefined : `${missed} missed before it`,
  ];
  return {
    scheduled:
      scheduledAt === undefined ? (repeatOf === undefined ? "manual" : "repeat") : timeText(scheduledAt),
    started: startedAt === undefined ? NONE : timeText(startedAt),
    // For a run in progress, this compares the clocks of two hosts.
    took: tookMs === undefined ? NONE : formatMs(Math.max(0, tookMs)),
    host: keyText(label),
    attempt: attempt === 0 ? NONE : String(attempt),
    outcome: OUTCOMES[outcome],
    details: details.filter((detail) => detail !== undefined).join("; "),
  };
}

/** Such as "ok" or "failed: ENOSPC". */
function resultText(run: Pick<RunReport, "outcome" | "reason">): string {
  const { text } = OUTCOMES[run.outcome];
  const reason = reasonText(run);
  if (reason === undefined) return text;
  // Our own reasons may begin with the outcome, as in "timed out after 2h".
  return reason.startsWith(text) ? reason : `${text}: ${reason}`;
}

function reasonText({ outcome, reason }: Pick<RunReport, "outcome" | "reason">): string | undefined {
  if (reason !== undefined) return printable(reason);
  return outcome === "interrupted"
    ? "its host stopped or lost the lock before it recorded a result"
    : undefined;
}

function statusOf(job: JobReport, problem: JobProblem | undefined): Status {
  const activity = job.state === "running" || job.state === "retrying" ? STATES[job.state] : undefined;
  if (problem === "skipped" && job.state === "running")
    return { text: `running for ${runningFor(job)}`, tone: "bad" };
  // "Interrupted, running" would read as one attempt that is both.
  if (problem === "failed" && job.state === "running")
    return { text: `running after ${failureWords(job).afterwards}`, tone: "bad" };
  if (problem !== undefined) {
    const word = problem === "failed" ? failureWords(job).alone : problem;
    return { text: activity === undefined ? word : `${word}, ${activity.text}`, tone: "bad" };
  }

  return job.state === "scheduled" ? { text: "not run yet", tone: "neutral" } : STATES[job.state];
}

function failureWords({ lastFailure }: JobReport): { readonly alone: string; readonly afterwards: string } {
  const outcome = lastFailure?.outcome;
  if (outcome === "handed-over") return { alone: "not resumed", afterwards: "an unfinished run" };
  if (outcome === "interrupted") return { alone: "interrupted", afterwards: "an interruption" };
  if (outcome === "timed-out") return { alone: "timed out", afterwards: "a timeout" };
  return { alone: "failed", afterwards: "a failure" };
}

function failureText({ lastFailure, lastRun, retryAt }: JobReport): string {
  if (lastFailure?.outcome === "handed-over")
    return `handed over by ${keyText(lastFailure.label)} at ${timeText(lastFailure.endedAt)}, but no host has resumed it`;

  const result = resultText(lastFailure ?? { outcome: "failed", reason: lastRun?.reason });
  if (retryAt !== undefined) return `${result}; next retry at ${timeText(retryAt)}`;
  const isRetrying =
    lastRun?.outcome === "running" &&
    lastRun.attempt > 1 &&
    lastRun.scheduledAt?.getTime() === lastFailure?.scheduledAt?.getTime();
  return isRetrying
    ? `${result}; attempt ${lastRun.attempt} is running on ${keyText(lastRun.label)}`
    : result;
}

function problemText(job: JobReport, problem: JobProblem): string {
  switch (problem) {
    case "hung":
      return `timed out, but is ${overrunText(job)}; stop that process`;
    case "blocked":
      return `blocked until ${timeText(job.scheduledAt)} by an incorrect clock; fix the clock, then run jobs --forget NAME`;
    case "overdue":
      return `overdue: no host has started the run of ${timeText(job.nextRunAt)}`;
    case "failed":
      return failureText(job);
    case "skipped": {
      if (blockedRuns(job) > 0 && job.state === "running") return overrunText(job);
      const reason = job.runs.find(({ outcome }) => outcome === "skipped")?.reason ?? "";
      return `skipped the run of ${timeText(job.skippedAt)}: ${printable(reason)}`;
    }
    case "corrupt":
      return `${printable(job.corruption ?? "")}; the next run replaces it`;
  }
}

/** Such as "still running on web-3 after 3h5m, and has blocked 3 runs". */
function overrunText(job: JobReport): string {
  const text = `still running on ${keyText(job.lastRun?.label ?? "")} after ${runningFor(job)}`;
  const count = blockedRuns(job);
  if (count === 0) return text;
  // Once the skips fill the history, the older ones drop out of it.
  return `${text}, and has blocked ${count >= MAX_RUNS - 1 ? "at least " : ""}${count} ${count === 1 ? "run" : "runs"}`;
}

function runningFor({ lastRun }: JobReport): string {
  return lastRun?.startedAt === undefined ? "?" : ageText(lastRun.startedAt);
}

/** The recorded skips of times that fell due during the last run. */
function blockedRuns({ runs, lastRun }: JobReport): number {
  // A run holds the lock before it starts, so one that starts late may have blocked the next time by then. A
  // retry keeps its scheduled time, but may not have held the lock since.
  const dueAt = lastRun?.attempt === 1 ? lastRun.scheduledAt : undefined;
  const sinceMs = (dueAt ?? lastRun?.startedAt)?.getTime() ?? Infinity;
  return runs.filter(
    ({ outcome, scheduledAt }) => outcome === "skipped" && (scheduledAt?.getTime() ?? 0) > sinceMs,
  ).length;
}

function nextRunText({ retryAt, nextRunAt }: JobReport): string {
  if (retryAt !== undefined) return `retry ${dueText(retryAt)}`;
  return nextRunAt === undefined ? NONE : dueText(nextRunAt);
}

function dueText(dueAt: Date): string {
  // A run only counts as overdue after a grace period, but it must not look like a future one until then.
  const inMs = dueAt.getTime() - Date.now();
  if (Math.abs(inMs) < 1_000) return "now";
  return inMs > 0 ? `in ${roughMs(inMs)}` : `${roughMs(-inMs)} late`;
}
