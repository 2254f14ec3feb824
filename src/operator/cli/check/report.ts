/** Formats the report of `check` for a terminal. */
import { wrapped } from "../output/layout.js";
import { coloursOfStdout } from "../output/terminal.js";
import { printable } from "../../diagnosis/text.js";
import {
  backendStatus,
  latencyText,
  outageText,
  plural,
  problemsFirst,
} from "../../diagnosis/backend-summary.js";
import {
  findingsOf,
  type BackendReport,
  type CheckFinding,
  type CheckReport,
} from "../../diagnosis/diagnose.js";

const { bold, good, doubtful, bad } = coloursOfStdout();

const COLUMN = 22;

export function checkReportText(report: CheckReport): string {
  const backends = problemsFirst(report.backends, ({ findings }) => findings);
  const sections = [
    [headline(report), ...findingLines(report.overall)],
    ...backends.map((each) => [bold(titleOf(each)), ...findingLines(each.findings)]),
    todoText(report),
  ];
  return sections
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join("\n"))
    .join("\n\n");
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
  return [bold("What to do"), ...lines];
}

function whomText(abouts: readonly string[], { backends }: CheckReport): string {
  const named = abouts.filter((about) => about !== "all");
  if (named.length === 0) return "in general";
  return named.length > 1 && named.length === backends.length ? "all backends" : named.join(", ");
}

function headline(report: CheckReport): string {
  const count = (level: CheckFinding["level"]): number =>
    findingsOf(report).filter(({ finding }) => finding.level === level).length;
  const [problems, warnings] = [count("problem"), count("warning")];
  const counts = `${plural(problems, "problem")}, ${plural(warnings, "warning")}`;

  const outage = outageText(report);
  if (outage !== undefined) return bad(`Summary: ${counts}. ${outage}`);
  if (report.votes === 0 && problems === 0) return bold("Summary: no backend has any lock data yet.");
  return bold(`Summary: ${problems + warnings === 0 ? "no problems found" : counts}.`);
}
