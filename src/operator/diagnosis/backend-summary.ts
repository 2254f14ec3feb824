/** The status and order of backends, for the terminal and the dashboard. */
import {
  distinctRemedies,
  failedWith,
  REASONS,
  reasonsText,
  type Absence,
} from "../../core/errors/explain-outage.js";
import { formatMs } from "../../core/errors/format.js";
import { SEPARATE_SERVERS } from "../../core/errors/remedies.js";
import {
  findingsOf,
  isEvicting,
  type BackendReport,
  type CheckFinding,
  type CheckReport,
} from "./diagnose.js";
import type { BackendClass } from "../../core/locker/status/classify.js";
import { printable } from "./text.js";
import type { Status } from "./tone.js";

/** The topics of the problems that can keep a backend from voting. */
const VOTING_TOPICS: ReadonlySet<CheckFinding["topic"]> = new Set([
  "connection",
  "role",
  "access",
  "test-lock",
]);
const STATUSES: Readonly<Record<BackendClass, Status>> = {
  voting: { text: "healthy", tone: "good" },
  quarantined: { text: "quarantined", tone: "doubtful" },
  blank: { text: "no lock data", tone: "neutral" },
  refused: { text: "unusable", tone: "bad" },
  unreachable: { text: "unreachable", tone: "bad" },
  duplicate: { text: "duplicate", tone: "bad" },
};

/** Why there is no quorum, in one line. Undefined if there is one. */
export function outageText(report: CheckReport): string | undefined {
  const { availability } = report;
  if (availability.level !== "problem") return undefined;
  return printable(`No quorum: ${reasonsText(absencesOf(report)) || availability.text}`);
}

/** What would end the outage of {@link outageText}. */
export function outageRemedies(report: CheckReport): readonly string[] {
  return distinctRemedies([report.availability, ...absencesOf(report)]).map(printable);
}

function absencesOf({ backends }: CheckReport): readonly Absence[] {
  return backends.flatMap((each) => (each.state === "voting" ? [] : [absenceOf(each)]));
}

function absenceOf(report: BackendReport): Absence {
  const { backend, state, findings } = report;
  if (state === "duplicate")
    return { backend, reason: failedWith("the same server as another backend"), remedy: SEPARATE_SERVERS };

  // A backend that answers may still be unable to grant a lock.
  const cause = findings.find(
    ({ level, topic, rejectsWrites }) =>
      rejectsWrites === true || topic === "state" || (level === "problem" && VOTING_TOPICS.has(topic)),
  );
  const remedy = cause?.remedy;
  if (state === "blank") return { backend, reason: REASONS.blank, remedy };
  if (state === "quarantined")
    return { backend, reason: isEvicting(report) ? REASONS.evicting : REASONS.quarantined, remedy };
  return { backend, reason: failedWith(cause?.text ?? STATUSES[state].text), remedy };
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

export function backendStatus({ state, findings }: BackendReport): Status {
  if (state !== "voting") return STATUSES[state];
  if (hasProblem(findings.filter(({ isUnread }) => !isUnread))) return { text: "unhealthy", tone: "bad" };
  if (!findings.some(({ isUnread }) => isUnread)) return STATUSES.voting;
  return { text: "not fully checked", tone: hasProblem(findings) ? "bad" : "doubtful" };
}

/** Whether there is a quorum, and whether `check` finds other problems although there is one. */
export function quorumStatus(report: CheckReport): Status {
  const { level } = report.availability;
  if (level === "problem") return { text: "no quorum", tone: "bad" };

  const problems = findingsOf(report).filter(({ finding }) => finding.level === "problem").length;
  if (level === "warning") return { text: "quorum at risk", tone: "doubtful" };
  if (problems > 0) return { text: `quorum, but ${plural(problems, "problem")}`, tone: "bad" };
  return report.votes === 0 ? STATUSES.blank : { text: "quorum ok", tone: "good" };
}

export function findingStatus({ level, text }: CheckFinding): Status {
  return {
    text: printable(text),
    tone: ({ good: "good", warning: "doubtful", problem: "bad" } as const)[level],
  };
}

export function latencyText(ms: number): string {
  return ms < 10 ? `${ms.toFixed(1)}ms` : formatMs(ms);
}

export function plural(count: number, word: string): string {
  return `${count === 0 ? "no" : count} ${word}${count === 1 ? "" : "s"}`;
}
