/** Jobs and their runs in a terminal. */
import type { JobReport } from "../../../jobs/records/job-report.js";
import {
  byUrgency,
  jobFacts,
  OUTCOMES,
  summarizeJob,
  summarizeRun,
  type JobRow,
  type Outcome,
  type RunSummary,
} from "../../diagnosis/job-summary.js";
import { timeZoneText } from "../../diagnosis/text.js";
import { fittedTable, painted, type Column } from "./table.js";
import { cut, shortened, wrapped } from "./layout.js";
import { columnsOfStdout } from "./terminal.js";

const JOB_COLUMNS: readonly Column<JobRow>[] = [
  { title: "NAME", cell: ({ name }) => name, minWidth: 16 },
  { title: "STATUS", cell: ({ status }) => painted(status) },
  { title: "RECENT", cell: ({ recentRuns }) => recentRuns.map(markOf).join(""), isOptional: true },
  { title: "LAST RUN", cell: ({ lastRun }) => lastRun, isOptional: true },
  { title: "HOST", cell: ({ host }) => host, minWidth: 8, isOptional: true },
  { title: "NEXT RUN", cell: ({ nextRun }) => nextRun, isOptional: true },
];

const RUN_COLUMNS: readonly Column<RunSummary>[] = [
  { title: "SCHEDULED", cell: ({ scheduled }) => scheduled },
  { title: "RESULT", cell: ({ outcome }) => painted(outcome) },
  { title: "STARTED", cell: ({ started }) => started, isOptional: true },
  { title: "TOOK", cell: ({ took }) => took, isOptional: true },
  { title: "HOST", cell: ({ host }) => host, minWidth: 8, isOptional: true },
  { title: "ATTEMPT", cell: ({ attempt }) => attempt, isOptional: true },
];

/** More notes would push the table off the screen. */
const MAX_NOTES = 20;
const NOTE_WIDTH_IN_PIPE = 120;
const NAME_WIDTH_IN_NOTE = 30;
const LABEL_WIDTH = "Last success: ".length;

/** One row for each job, followed by one line for each job that has a problem. */
export function jobListText(rows: readonly JobRow[]): string {
  const jobs = byUrgency(rows);
  const notes = notesText(jobs);
  const hint = `For details, run quorum-lock jobs NAME.${notes.length === 0 ? "" : ` ${timeZoneText()}`}`;
  const footer = [...legendText(jobs), hint].map((line) => wrapped(line));
  const paragraphs = [fittedTable(JOB_COLUMNS, jobs), notes.join("\n"), footer.join("\n")];
  return paragraphs.filter((paragraph) => paragraph !== "").join("\n\n");
}

/** One job with its schedule and its runs. Errors are wrapped, and never shortened. */
export function jobDetailText(report: JobReport): string {
  const { name, status, problems } = summarizeJob(report);
  const indent = " ".repeat(LABEL_WIDTH);
  const facts = jobFacts(report).map(
    ([label, text]) => `${label}:`.padEnd(LABEL_WIDTH) + wrapped(text, indent).slice(LABEL_WIDTH),
  );
  return [
    `${name}: ${painted(status)}`,
    ...problems.map((problem) => wrapped(problem, "  ")),
    "",
    ...facts,
    ...(report.runs.length === 0 ? [] : ["", ...runsText(report.runs.map(summarizeRun))]),
    "",
    timeZoneText(),
  ].join("\n");
}

/** The state of a job in one sentence. */
export function jobText(report: JobReport): string {
  const { status, problems, lastRun, host, nextRun } = summarizeJob(report);
  return [
    ...(problems.length === 0 ? [painted(status)] : problems.map((text) => painted({ ...status, text }))),
    ...(report.lastRun === undefined ? [] : [`last run ${lastRun} on ${host}`]),
    ...(report.nextRunAt === undefined || report.retryAt !== undefined ? [] : [`next run ${nextRun}`]),
  ].join("; ");
}

function runsText(runs: readonly RunSummary[]): readonly string[] {
  const [header = "", ...rows] = fittedTable(RUN_COLUMNS, runs).split("\n");
  const withDetails = rows.map((row, i) => {
    const details = runs[i]?.details ?? "";
    return details === "" ? row : `${row}\n${wrapped(details, "  ")}`;
  });
  return [header, ...withDetails];
}

function notesText(jobs: readonly JobRow[]): readonly string[] {
  const noted = jobs.filter(({ problems }) => problems.length > 0);
  const width = columnsOfStdout() ?? NOTE_WIDTH_IN_PIPE;
  const lines = noted
    .slice(0, MAX_NOTES)
    .map((job) => cut(`${shortened(job.name, NAME_WIDTH_IN_NOTE)}: ${job.problems[0]}`, width));
  return noted.length > MAX_NOTES ? [...lines, `… and ${noted.length - MAX_NOTES} more`] : lines;
}

function legendText(jobs: readonly JobRow[]): readonly string[] {
  const entries = Object.values(OUTCOMES)
    .filter((outcome) => jobs.some(({ recentRuns }) => recentRuns.includes(outcome)))
    .map((outcome) => `${markOf(outcome)} ${outcome.text}`);
  return entries.length === 0 ? [] : [`Recent runs, oldest first: ${entries.join(", ")}.`];
}

function markOf({ mark, tone }: Outcome): string {
  return painted({ text: mark, tone });
}
