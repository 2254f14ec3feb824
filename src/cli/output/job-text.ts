/** Jobs and their runs as human-readable text. */
import { formatMs } from "../../config/duration.js";
import type { JobReport, RunReport } from "../../locker/report/job.js";
import { hostTimeZone } from "../host-time-zone.js";
import { INTERRUPTED_REASON } from "../../jobs/run-tracker.js";
import { coloursOfStdout, keyText, table } from "./terminal.js";

const OUTCOMES: Readonly<Record<RunReport["outcome"], { readonly mark: string; readonly word: string }>> = {
  succeeded: { mark: ".", word: "ok" },
  failed: { mark: "F", word: "failed" },
  "timed-out": { mark: "T", word: "timed out" },
  unfinished: { mark: "I", word: "interrupted" },
  skipped: { mark: "S", word: "skipped" },
  running: { mark: "R", word: "running" },
  retrying: { mark: "R", word: "retrying" },
};

/** One line for each job, with a mark for each of its recent runs. */
export function jobListText(jobs: readonly JobReport[]): string {
  const marksOf = ({ runs }: JobReport): string =>
    runs
      .map(({ outcome }) => OUTCOMES[outcome].mark)
      .toReversed()
      .join("");
  const lines = table(jobs.map((job) => [keyText(job.name), marksOf(job), jobText(job)]));

  const shown = new Set(jobs.flatMap(({ runs }) => runs.map(({ outcome }) => OUTCOMES[outcome])));
  const legend = Object.values(OUTCOMES).filter((each) => shown.has(each));
  const marks = legend.map(({ mark, word }) => `${mark} ${word}`).join(", ");
  return `${lines}\n${legend.length === 0 ? "" : `Recent runs, oldest first: ${marks}\n`}${timeZoneText()}`;
}

/** One job with its schedule and a table of its runs. */
export function jobDetailText(job: JobReport): string {
  const { name, cron, timeZone, runs } = job;
  const header = ["SCHEDULED", "STARTED", "TOOK", "HOST", "ATTEMPT", "RESULT"];
  return [
    `${keyText(name)}: ${jobText(job)}`,
    ...(cron === undefined ? [] : [`Schedule: ${keyText(cron)} in ${keyText(timeZone ?? "")}`]),
    ...(runs.length === 0 ? [] : ["", table([header, ...runs.map(runRow)])]),
    timeZoneText(),
  ].join("\n");
}

/** The state of a job in one line. */
export function jobText(job: JobReport): string {
  const { bad, doubtful } = coloursOfStdout();
  const { problems, missed, lastFailure, succeededAt, pausedAt, nextRunAt, corruption } = job;
  const parts = [lastRunText(job)];

  if (missed > 0) parts.push(`${missed} missed before it`);
  const isEarlierFailure = lastFailure !== undefined && lastFailure.token !== job.token;
  if (isEarlierFailure)
    parts.push(`last failure ${timeText(lastFailure.startedAt)}, ${resultText(lastFailure)}`);
  if (problems.includes("failed"))
    parts.push(succeededAt ? `last succeeded ${timeText(succeededAt)}` : "never succeeded");

  const skipped = job.runs.find(({ outcome }) => outcome === "skipped");
  if (problems.includes("skipped")) {
    parts.push(`${bad("skipped")} ${timeText(job.skippedAt)}: ${printable(skipped?.reason ?? "")}`);
  }
  if (problems.includes("blocked")) {
    parts.push(
      `${bad("blocked")} until ${timeText(job.scheduledAt)} by an incorrect clock: fix the clock, then run jobs --forget NAME`,
    );
  }
  if (corruption !== undefined) parts.push(`${bad("unreadable")}: ${corruption}; the next run replaces it`);

  if (pausedAt !== undefined) {
    parts.push(`${doubtful("paused")} since ${timeText(pausedAt)} by ${keyText(job.pausedBy ?? "")}`);
  } else if (problems.includes("overdue")) parts.push(bad(`overdue since ${timeText(nextRunAt)}`));
  else if (nextRunAt !== undefined) parts.push(nextRunText(nextRunAt));
  return parts.join("; ");
}

/** A run only counts as overdue after a grace period. Until then, "next" must not name a time in the past. */
function nextRunText(nextRunAt: Date): string {
  return nextRunAt.getTime() <= Date.now()
    ? `next run due since ${timeText(nextRunAt)}`
    : `next ${timeText(nextRunAt)}`;
}

function lastRunText(job: JobReport): string {
  const { state, startedAt, endedAt, reason } = job;
  if (state === "scheduled") return job.corruption === undefined ? "has not run yet" : "no readable history";

  const host = keyText(job.label ?? "");
  const since = `since ${timeText(startedAt)} on ${host}, ${durationText({ startedAt, endedAt: undefined })}`;
  if (job.problems.includes("hung")) return `${coloursOfStdout().bad("timed out, still running")} ${since}`;
  if (state === "running") return `running ${since}`;

  const took = endedAt === undefined ? "" : `${durationText(job)}, `;
  return `ran ${timeText(startedAt)} on ${host}, ${took}${resultText({ outcome: state, reason })}`;
}

function runRow(run: RunReport): readonly string[] {
  const { scheduledAt, startedAt, endedAt, label, attempt, outcome, missed } = run;
  return [
    scheduledAt === undefined ? "manual" : timeText(scheduledAt),
    startedAt === undefined ? "-" : timeText(startedAt),
    endedAt === undefined && outcome !== "running" ? "-" : durationText(run),
    keyText(label),
    attempt === 0 ? "-" : String(attempt),
    resultText(run) + (missed === 0 ? "" : `; ${missed} missed before it`),
  ];
}

function resultText({ outcome, reason }: Pick<RunReport, "outcome" | "reason">): string {
  const { good, bad } = coloursOfStdout();
  const { word } = OUTCOMES[outcome];
  switch (outcome) {
    case "succeeded":
      return good(word);
    case "running":
      return word;
    case "unfinished":
      return reason === INTERRUPTED_REASON ? bad(reason) : `${bad(word)}: its host died or lost the lock`;
    case "timed-out":
      return bad(printable(reason ?? word));
    case "failed":
    case "retrying":
    case "skipped":
      return reason === undefined ? bad(word) : `${bad(word)}: ${printable(reason)}`;
  }
}

/** An error message may contain line breaks and terminal escape sequences. */
function printable(text: string): string {
  return /^[\p{L}\p{M}\p{N}\p{P}\p{S} ]*$/u.test(text) ? text : keyText(text);
}

/** For a run in progress, this compares the clocks of two hosts, so it is clamped at zero. */
function durationText({ startedAt, endedAt = new Date() }: Pick<RunReport, "startedAt" | "endedAt">): string {
  return formatMs(Math.max(0, endedAt.getTime() - (startedAt ?? endedAt).getTime()));
}

/** The time of day in the reader's zone, with the date unless it is today. */
function timeText(moment: Date | undefined): string {
  if (moment === undefined) return "?";
  const two = (number: number): string => String(number).padStart(2, "0");
  const day = `${moment.getFullYear()}-${two(moment.getMonth() + 1)}-${two(moment.getDate())}`;
  const time = moment.toTimeString().slice(0, 8);
  return moment.toDateString() === new Date().toDateString() ? time : `${day} ${time}`;
}

/** Must accompany any text from this file, because its times have no zone suffix. */
export function timeZoneText(): string {
  // A zone without an IANA name, such as TZ=XYZ-3, is identified by its offset.
  const offset = new Date().toTimeString().replace(/^.*GMT([+-]\d\d)(\d\d).*$/, "UTC$1:$2");
  return `All times are ${hostTimeZone() ?? offset}.`;
}
