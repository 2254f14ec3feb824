/**
 * What an operator sees of a lock in a list. `list` and the dashboard both use this. All strings are
 * printable.
 */
import type { KeyReport } from "../../core/admin/inspect.js";
import type { ListCoverage, ListedBackend } from "../../core/admin/list.js";
import type { Locker } from "../../core/api/locker.js";
import {
  explained,
  failedWith,
  REASONS,
  reasonsText,
  type Absence,
} from "../../core/errors/explain-outage.js";
import type { ListOptions } from "../../core/options/calls.js";
import type { JobState } from "../../core/protocol/job-state.js";
import { explainFaults } from "./outage.js";
import { ageText, holderName, keyText, printable, roughMs } from "./text.js";
import type { Status, Tone } from "./tone.js";

export interface FoundLocks extends ListCoverage {
  /** Locks without a certain holder first, then those with the most waiters, then the oldest. */
  readonly reports: readonly KeyReport[];
}

export interface LockSummary {
  readonly key: string;
  readonly status: Status;
  readonly holder: string;
  /** The parts of `holder`, for a page that has to isolate each name. */
  readonly holders: readonly Holder[];
  readonly heldFor: string;
  readonly expiresIn: string;
  readonly waiters: string;
  /** On how many backends the key is locked, such as "2 of 3". */
  readonly backends: string;
  readonly token: string;
}

interface Holder {
  readonly name: string;
  readonly process: string | undefined;
}

const STATES: Readonly<Record<KeyReport["state"], { readonly tone: Tone; readonly rank: number }>> = {
  unknown: { tone: "bad", rank: 0 },
  contended: { tone: "doubtful", rank: 1 },
  orphan: { tone: "doubtful", rank: 2 },
  held: { tone: "good", rank: 3 },
  free: { tone: "neutral", rank: 4 },
};
const JOBS: Readonly<Record<JobState, Status>> = {
  running: { text: "running", tone: "good" },
  finished: { text: "finished", tone: "neutral" },
  failed: { text: "failed", tone: "doubtful" },
  // The status "unknown" is that of a key for which too few backends can vote.
  unknown: { text: "min-hold", tone: "neutral" },
};
const NONE = "-";

export const NEW =
  "no lock data (never used, or data was lost: check that your clients use the same address)";

export async function findLocks(locker: Locker, options: ListOptions): Promise<FoundLocks> {
  const listing = locker.admin.list(options);
  const reports: KeyReport[] = [];
  for await (const report of listing) reports.push(report);

  const since = ({ heldSince }: KeyReport): number => heldSince?.getTime() ?? Number.MAX_VALUE;
  reports.sort(
    (a, b) =>
      STATES[a.state].rank - STATES[b.state].rank ||
      b.waiters - a.waiters ||
      since(a) - since(b) ||
      (a.key < b.key ? -1 : 1),
  );
  return { ...listing.coverage, reports };
}

export function lockStatus({ state }: KeyReport): Status {
  return { text: state === "orphan" ? "leftover" : state, tone: STATES[state].tone };
}

/** Under a minimum hold, the state of the job says more than that of the lock. */
function shownStatus(report: KeyReport): Status {
  return report.job === undefined ? lockStatus(report) : JOBS[report.job];
}

export function summarizeLock(report: KeyReport): LockSummary {
  const { key, heldSince, remainingMs, waiters, backends, token } = report;
  return {
    key: keyText(key),
    status: shownStatus(report),
    holder: ownersOf(report).map(ownerName).join(", ") || NONE,
    holders: ownersOf(report).map(holderOf),
    heldFor: heldSince === undefined ? NONE : ageText(heldSince),
    expiresIn: remainingMs === undefined ? NONE : roughMs(remainingMs),
    waiters: waiters === 0 ? NONE : String(waiters),
    backends: `${backends.filter(({ kind }) => kind === "locked").length} of ${backends.length}`,
    token: token === undefined ? NONE : String(token),
  };
}

/** What each status means. */
export const STATUSES: Readonly<Record<string, string>> = {
  held: "a quorum of the backends shows the same holder",
  running: "quorum-lock run is alive under its minimum hold, or was killed less than one TTL ago",
  finished: "the command has succeeded, and its minimum hold still lasts",
  failed: "the command has failed, or was asked to stop and may still be running",
  "min-hold": "the lock is in its minimum hold, and we don't know whether its job is still running",
  contended: "the backends are split between several owners",
  leftover: "the lock has no quorum, and will expire",
  unknown: "too few backends can say whether the lock is held",
};

/** One line for each status that the locks have. */
export function legendOf(reports: readonly KeyReport[]): readonly string[] {
  const shown = new Set(reports.map((report) => shownStatus(report).text));
  return Object.entries(STATUSES).flatMap(([name, text]) => (shown.has(name) ? `${name}: ${text}` : []));
}

type Owner = Pick<KeyReport, "label" | "process" | "ownerHash">;

/** Without a certain holder, as in an outage, these are the owners that the remaining backends know. */
function ownersOf(report: KeyReport): readonly Owner[] {
  if (report.ownerHash !== undefined) return [report];
  const locks = report.backends.filter((view) => view.kind === "locked");
  return [...new Map(locks.map((lock) => [lock.ownerHash, lock])).values()];
}

function ownerName({ label, process, ownerHash }: Owner): string {
  return label === undefined ? `owner ${ownerHash}` : holderName(label, process);
}

function holderOf(owner: Owner): Holder {
  const name = ownerName({ ...owner, process: undefined });
  return { name, process: owner.label === undefined ? undefined : owner.process };
}

/**
 * True if the lock has that status, and its key, token or an owner contains `text`, as it is stored or shown.
 * Ignores case. An empty part of the filter matches every lock.
 */
export function matchesFilter(
  report: KeyReport,
  { text, status }: Record<"text" | "status", string>,
): boolean {
  if (status !== "" && status !== shownStatus(report).text) return false;
  const wanted = text.trim().toLowerCase();
  if (wanted === "") return true;

  const owners = ownersOf(report);
  const stored = [report.key, ...owners.map(({ label = "" }) => label)];
  const shown = [keyText(report.key), owners.map(ownerName).join(", ")];
  // Any few digits are part of some token, so a token must match as a whole.
  if (wanted === report.token?.toString()) return true;
  return [...stored, ...shown].some((each) => each.toLowerCase().includes(wanted));
}

/** Such as "12 locks, 3 waiting". */
export function locksStatus({ reports, truncated, complete }: FoundLocks): Status {
  if (reports.length === 0 && !complete) return { text: "locks unknown", tone: "doubtful" };

  const waiting = reports.reduce((sum, { waiters }) => sum + waiters, 0);
  const isPartial = truncated || !complete;
  const count = `${isPartial ? "at least " : ""}${reports.length} ${reports.length === 1 ? "lock" : "locks"}`;
  return {
    text: waiting === 0 ? count : `${count}, ${waiting} waiting`,
    tone: truncated || complete ? "neutral" : "doubtful",
  };
}

/** Which backends are missing from a listing, and why. Undefined if none is. */
export function coverageText({
  complete,
  backends,
}: Pick<ListCoverage, "complete" | "backends">): string | undefined {
  const missing = backends.flatMap(whyNotListed);
  if (complete && missing.length === 0) return undefined;
  const consequence = complete ? "some backends were skipped" : "held locks may be missing";
  if (missing.length === 0) return consequence;

  const cause = reasonsText(missing);
  const faults = backends.flatMap((each) => (each.outcome === "fault" ? [each.error] : []));
  // A store that can't list its keys has no remedy.
  const advised = faults.filter(({ remedy, statement }) => (remedy ?? statement) !== undefined);
  if (advised.length === 0) return printable(`${consequence}: ${cause}`);
  return printable(explained(consequence, { ...explainFaults(advised), cause }));
}

const OUTCOMES = {
  quarantined: REASONS.quarantined,
  blank: `reported ${NEW}`,
  unfinished: "did not finish the scan",
};

function whyNotListed(listed: ListedBackend): readonly Absence[] {
  if (listed.outcome === "listed") return [];
  const reason = listed.outcome === "fault" ? failedWith(listed.error.detail) : OUTCOMES[listed.outcome];
  return [{ backend: listed.backend, reason }];
}
