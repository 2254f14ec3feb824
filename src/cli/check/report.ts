/** Formats the report of `check` for a terminal. */
import { formatMs } from "../../config/duration.js";
import { coloursOfStdout, wrapped } from "../output/terminal.js";
import { printable } from "../../summary/text.js";
import type { Status } from "../../summary/tone.js";
import {
  findingsOf,
  type BackendReport,
  type CheckFinding,
  type CheckedState,
  type CheckReport,
} from "../../summary/diagnose.js";

const { bold, good, doubtful, bad } = coloursOfStdout();

const COLUMN = 22;
const STATUSES: Readonly<Record<CheckedState, Status>> = {
  voting: { text: "healthy", tone: "good" },
  quarantined: { text: "quarantined", tone: "doubtful" },
  new: { text: "new", tone: "neutral" },
  refused: { text: "unusable", tone: "bad" },
  unreachable: { text: "unreachable", tone: "bad" },
  duplicate: { text: "duplicate", tone: "bad" },
};

export function checkReportText(report: CheckReport): string {
  const sections = [
    ...report.backends.map((each) => ({ title: titleOf(each), findings: each.findings })),
    { title: "Summary", findings: report.overall },
  ];
  return [
    ...problemsFirst(sections, ({ findings }) => findings).flatMap(({ title, findings }) => [
      bold(title),
      ...findingLines(findings),
      "",
    ]),
    ...todoText(report),
    bold(summary(report)),
  ].join("\n");
}

/** A stable sort. */
export function problemsFirst<T>(
  items: readonly T[],
  findingsIn: (item: T) => readonly CheckFinding[],
): readonly T[] {
  const rank = (item: T): number => (hasProblem(findingsIn(item)) ? 0 : 1);
  return items.toSorted((a, b) => rank(a) - rank(b));
}

function hasProblem(findings: readonly CheckFinding[]): boolean {
  return findings.some(({ level }) => level === "problem");
}

/** The dashboard shows the same status. */
export function backendStatus({ state, findings }: BackendReport): Status {
  if (state === "voting" && hasProblem(findings)) return { text: "unhealthy", tone: "bad" };
  return STATUSES[state];
}

/** Whether there is a quorum, and whether `check` finds other problems although there is one. */
export function quorumStatus(report: CheckReport): Status {
  const { level } = report.availability;
  if (level === "problem") return { text: "no quorum", tone: "bad" };

  const problems = findingsOf(report).filter(({ finding }) => finding.level === "problem").length;
  if (level === "warning") return { text: "quorum at risk", tone: "doubtful" };
  if (problems > 0) return { text: `quorum, but ${plural(problems, "problem")}`, tone: "bad" };
  return { text: "quorum ok", tone: "good" };
}

export function findingStatus({ level, text }: CheckFinding): Status {
  return {
    text: printable(text),
    tone: ({ good: "good", warning: "doubtful", problem: "bad" } as const)[level],
  };
}

function titleOf(report: BackendReport): string {
  const { backend, server, latencyMs } = report;
  const parts = [
    server,
    backendStatus(report).text,
    latencyMs === undefined ? undefined : latencyText(latencyMs),
  ];
  return `${backend}: ${parts.filter((part) => part !== undefined).join(", ")}`;
}

export function latencyText(ms: number): string {
  return ms < 10 ? `${ms.toFixed(1)}ms` : formatMs(ms);
}

/** Each problem and warning gets its own line. The good findings share one. */
function findingLines(findings: readonly CheckFinding[]): readonly string[] {
  const fine = findings.filter(({ level }) => level === "good").map(({ text }) => text);
  return [
    ...findings.filter(({ level }) => level !== "good").map(badText),
    ...(fine.length === 0 ? [] : [labelled("  good", fine.join("; ")).replace("good", good("good"))]),
  ];
}

function badText({ level, topic, text }: CheckFinding): string {
  const paint = level === "problem" ? bad : doubtful;
  return labelled(`  ${level.padEnd(8)} ${topic}`, text).replace(level, paint(level));
}

function labelled(label: string, text: string): string {
  return label.padEnd(COLUMN) + wrapped(printable(text), " ".repeat(COLUMN)).slice(COLUMN);
}

/** Each remedy appears once, with its backends. Lines are not wrapped, so that commands can be copied. */
function todoText(report: CheckReport): readonly string[] {
  const remedies = new Map<string, string[]>();
  for (const { about, finding } of problemsFirst(findingsOf(report), ({ finding: each }) => [each])) {
    if (finding.remedy === undefined) continue;
    const abouts = remedies.get(finding.remedy) ?? [];
    remedies.set(finding.remedy, abouts.includes(about) ? abouts : [...abouts, about]);
  }
  if (remedies.size === 0) return [];
  const lines = [...remedies].map(([remedy, abouts]) => `  ${whomText(abouts, report)}: ${remedy}`);
  return [bold("What to do"), ...lines, ""];
}

function whomText(abouts: readonly string[], { backends }: CheckReport): string {
  const named = abouts.filter((about) => about !== "all");
  if (named.length === 0) return "deployment";
  return named.length > 1 && named.length === backends.length ? "all backends" : named.join(", ");
}

function summary(report: CheckReport): string {
  const count = (level: CheckFinding["level"]): number =>
    findingsOf(report).filter(({ finding }) => finding.level === level).length;
  const [problems, warnings] = [count("problem"), count("warning")];
  if (problems + warnings === 0) return "No problems found.";
  const text = `${plural(problems, "problem")}, ${plural(warnings, "warning")}.`;
  return text.charAt(0).toUpperCase() + text.slice(1);
}

function plural(count: number, word: string): string {
  return `${count === 0 ? "no" : count} ${word}${count === 1 ? "" : "s"}`;
}
