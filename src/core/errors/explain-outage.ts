/**
 * Explains an outage: every backend that is out, with its reason, and then each distinct remedy once. Errors,
 * warnings, the commands and the dashboard all take their wording from here.
 *
 * No cause is left out in favour of another. If A is quarantined and B is down, a message that only named B
 * wouldn't show why the loss of one server has stopped all locking.
 */
import type { BackendFault, VoteReport } from "./details.js";
import { formatList, formatMs } from "./format.js";
import { LEAVE_CACHE, UNREACHABLE, waitForQuarantine } from "./remedies.js";

/** The two parts of a message. Neither ends with a period. */
export interface Explanation {
  readonly cause: string;
  readonly nextStep: string;
}

/** A backend that can't vote. */
export interface Absence {
  readonly backend: string;
  /** Follows the name of one backend, or the names of several. */
  readonly reason: string;
  readonly remedy?: string | undefined;
}

/** What a failed call knows beyond its votes. */
interface Known extends Partial<Explanation> {
  /** When the quarantines will have left a quorum. */
  readonly resumesInMs?: number | undefined;
}

export const REASONS = {
  silent: "did not respond in time",
  evicting: "ran out of memory and evicted keys",
  quarantined: "may have lost locks in a restart or a change of servers (quarantined)",
  blank: "reported no lock data, and so may have lost locks",
} as const;

const RUN_CHECK = "run quorum-lock check";

/** The address in an error of Node, such as "connect ECONNREFUSED 10.0.0.1:6379". */
const ADDRESS = /(?<=\b(?:connect|getaddrinfo) E[A-Z_]+) [^\s,)]+/g;

/**
 * A `known` cause replaces what the votes suggest. A `known` next step only replaces general advice, because
 * it doesn't help to retry or to start a server if the password is wrong.
 */
export function explainOutage(votes: readonly VoteReport[], known: Known = {}): Explanation {
  const { cause, nextStep } = known;
  if (cause !== undefined) return { cause, nextStep: nextStep ?? RUN_CHECK };

  const absences = [...failures(votes, nextStep), ...quarantines(votes, known)];
  if (absences.length === 0) return withoutAbsence(votes, nextStep);

  // Statements come last, so that the reader can copy one up to the end of the line.
  const statements = votes.flatMap(({ error }) => error?.statement ?? []);
  const toRun = [...new Set(statements)].map((statement) => `an administrator can run: ${statement}`);
  const steps = [...distinctRemedies(absences), ...toRun];
  const sentences = steps.map(capitalized).join(". ");
  return { cause: reasonsText(absences), nextStep: sentences || (nextStep ?? RUN_CHECK) };
}

/** Such as `no quorum for lock "a": etcd did not respond in time. Check that the server is running`. */
export function explained(headline: string, { cause, nextStep }: Explanation): string {
  return `${headline}: ${cause}. ${capitalized(nextStep)}`;
}

/** Says each reason once, as in "a and b failed (wrong password); c did not respond in time". */
export function reasonsText(absences: readonly Absence[]): string {
  const common = ({ reason }: Absence): string => reason.replace(ADDRESS, "");
  const sentences = absences.map((absence) => {
    const alike = absences.filter((other) => common(other) === common(absence));
    const reason = alike.every((other) => other.reason === absence.reason) ? absence.reason : common(absence);
    return `${formatList(alike.map(({ backend }) => backend))} ${reason}`;
  });
  return [...new Set(sentences)].join("; ");
}

export function distinctRemedies(advised: readonly Pick<Absence, "remedy">[]): readonly string[] {
  return [...new Set(advised.flatMap(({ remedy }) => remedy ?? []))];
}

export function failedWith(detail: string): string {
  return `failed (${detail})`;
}

export function isOut(report: VoteReport): boolean {
  return report.vote === "quarantined" || report.vote === "blank" || isFailure(report);
}

/** True if the backend is out for a reason that waiting won't end. */
export function isFailure({ vote, cause, error }: VoteReport): boolean {
  // That is this process's own limit, so no backend is to blame.
  if (error?.code === "BACKEND_NOT_SENT") return false;
  return vote === "fault" || vote === "no-answer" || cause === "eviction";
}

function failures(votes: readonly VoteReport[], ownStep: string | undefined): readonly Absence[] {
  return votes.filter(isFailure).map(({ backend, cause, error }) => {
    if (cause === "eviction") return { backend, reason: REASONS.evicting, remedy: LEAVE_CACHE };
    if (error === undefined) return { backend, reason: REASONS.silent, remedy: ownStep ?? UNREACHABLE };
    return { backend, reason: reasonOf(error), remedy: remedyOf(error, ownStep) };
  });
}

function reasonOf({ code, detail, remedy }: BackendFault): string {
  // The detail of an ordinary timeout adds nothing.
  const isTimeout = code === "BACKEND_TIMEOUT" || code === "BACKEND_UNRESPONSIVE";
  return isTimeout && remedy === UNREACHABLE ? REASONS.silent : failedWith(detail);
}

function remedyOf({ remedy, statement }: BackendFault, ownStep: string | undefined): string | undefined {
  if (remedy === UNREACHABLE) return ownStep ?? remedy;
  return statement === undefined ? (remedy ?? ownStep ?? RUN_CHECK) : remedy;
}

/** The backends that will vote again by themselves. A blank one has yet to start its quarantine. */
function quarantines(votes: readonly VoteReport[], { nextStep, resumesInMs }: Known): readonly Absence[] {
  const waiting = votes.filter((each) => isOut(each) && !isFailure(each));
  const leftMs = waiting.flatMap(({ remainingMs }) => remainingMs ?? []);
  const wait = leftMs.length === 0 ? undefined : (nextStep ?? waitForQuarantine(Math.max(...leftMs)));
  // Each eviction restarts a quarantine, so a countdown would mislead.
  const isTimed = resumesInMs !== undefined && votes.every(({ cause }) => cause !== "eviction");
  const remedy = isTimed ? `locking resumes in ${formatMs(resumesInMs)}` : wait;

  return waiting.map(({ backend, vote }) => ({
    backend,
    reason: vote === "blank" ? REASONS.blank : REASONS.quarantined,
    remedy,
  }));
}

function withoutAbsence(votes: readonly VoteReport[], ownStep: string | undefined): Explanation {
  const unsent = votes.find(({ error }) => error?.code === "BACKEND_NOT_SENT")?.error;
  return unsent === undefined
    ? { cause: "too few backends responded", nextStep: ownStep ?? RUN_CHECK }
    : { cause: unsent.detail, nextStep: ownStep ?? "request fewer locks at once" };
}

function capitalized(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}`;
}
