/** Formats the report of `check` for a terminal. */
import { wrapped } from "../output/layout.js";
import { coloursOfStdout } from "../output/terminal.js";
import { printable } from "../../summary/text.js";
import {
  backendStatus,
  latencyText,
  outageText,
  plural,
  problemsFirst,
} from "../../summary/backend-summary.js";
import {
  findingsOf,
  type BackendReport,
  type CheckFinding,
  type CheckReport,
} from "../../summary/diagnose.js";

const { bold, good, doubtful, bad } = coloursOfStdout();

const COLUMN = 22;

export function checkReportText(report: CheckReport): string {
  const sections = [
    ...report.backends.map((each) => ({ title: titleOf(each), findings: each.findings })),
    { title: "Summary", findings: report.overall },
  ];
  const outage = outageText(report);
  return [
    ...(outage === undefined ? [] : [bad(outage), ""]),
    ...problemsFirst(sections, ({ findings }) => findings).flatMap(({ title, findings }) => [
      bold(title),
      ...findingLines(findings),
      "",
    ]),
    ...todoText(report),
    bold(summary(report)),
  ].join("\n");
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
