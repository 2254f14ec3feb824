/**
 * The record of a job: its schedule, the scheduled time that was claimed last, and its recent runs.
 *
 * Every server has a copy, and nobody ever replaces a copy: writers merge into it, field by field. So a host
 * that lost its lock and writes late can complete its own run, but cannot hide a newer attempt. Any host may
 * write back what it knows at any time. This is a state-based CRDT (Shapiro et al., "Conflict-free Replicated
 * Data Types", 2011).
 *
 * Times are in milliseconds since 1970. Claims and schedule changes are ordered by revisions, not by times;
 * see {@link nextRevision}.
 */

export interface JobRecord {
  readonly claim: Claim | undefined;
  /**
   * The highest revision with which a host has set out to start an attempt; 0 if none has. An attempt with a
   * lower revision must not start. It is the promise of Paxos (Lamport, "Paxos Made Simple", 2001); see
   * `jobs/run/start.ts`.
   */
  readonly fence: number;
  readonly schedule: StoredSchedule | undefined;
  /** The most recent first. */
  readonly runs: readonly RunEntry[];
  readonly lastSuccess: RunEntry | undefined;
  readonly lastFailure: RunEntry | undefined;
  readonly tombstone: Tombstone | undefined;
}

/**
 * The latest scheduled time for which a lock holder was about to start the job. Earlier times never start
 * again.
 */
export interface Claim {
  /** For a job with a period instead of scheduled times, approximately when the run started. */
  readonly scheduledMs: number;
  /** Undefined for a run that began without retries. */
  readonly retries?: RetryTerms | undefined;
  readonly revision: number;
}

/**
 * Whether and until when a run may be retried. Its first attempt records this, and no later options extend
 * it. Suppose a payout without retries loses its host, and is finished by hand. Three weeks later, a version
 * with retries is deployed. Going by its own options, that version would start the old run again.
 */
export interface RetryTerms {
  readonly maxAttempts: number;
  /** The time from this run's scheduled time to the next. Undefined if no next run was known. */
  readonly windowMs: number | undefined;
}

export interface StoredSchedule {
  readonly cron: string;
  readonly timeZone: string;
  /** The schedule applies to the times after this one, so a rollout does not catch up on earlier ones. */
  readonly sinceMs: number;
  /** The first scheduled time that has been neither run nor skipped; Infinity if there is none. */
  readonly nextMs: number;
  /** The host that stored it. */
  readonly label: string;
  readonly revision: number;
}

/** What a job is told about its run. */
export interface RunInputs {
  readonly scheduledMs: number;
  /** The latest earlier time for which the job had succeeded, as far as the history showed. */
  readonly previousMs: number | undefined;
}

/**
 * - "running": no result has been recorded.
 * - "interrupted": its host stopped or lost the lock, or the job was aborted. It may have done none, some or
 *   all of its work.
 * - "skipped": it never started.
 * - "handed-over": it stopped early because its host was shutting down, and left the rest to another attempt.
 *
 * The order matters: if two copies disagree about the same attempt, the outcome that is listed later wins the
 * merge.
 */
export const OUTCOMES = [
  "running",
  "interrupted",
  "skipped",
  "handed-over",
  "timed-out",
  "failed",
  "succeeded",
] as const;
export type Outcome = (typeof OUTCOMES)[number];

/** The latest attempt of one run. */
export interface RunEntry {
  /** Undefined for a manual run. */
  readonly scheduledMs: number | undefined;
  /**
   * The scheduled time that a manual run was given: its own start, unless it repeats another run. Undefined
   * if it was given none, like the command of `quorum-lock run`.
   */
  readonly forMs?: number | undefined;
  /** See {@link RunInputs}. */
  readonly previousMs?: number | undefined;
  /** Counts from 1. It is 0 for a scheduled time that was skipped without being claimed. */
  readonly attempt: number;
  /** How many attempts of this run were handed over, including this one. */
  readonly handovers?: number | undefined;
  /**
   * This retry was recorded, but never started. The outcome, times, host and reason are those of the attempt
   * before it.
   */
  readonly isWithdrawn?: true | undefined;
  readonly outcome: Outcome;
  readonly startedMs: number;
  /** Undefined until the job has returned, even after a timeout. */
  readonly endedMs: number | undefined;
  /** When the next attempt is due. An attempt that has ended without this is the run's last. */
  readonly retryMs?: number | undefined;
  /** The latest earlier attempt of this run that was interrupted. */
  readonly interrupted?: Pick<RunEntry, "label" | "token"> | undefined;
  readonly label: string;
  /** The fencing token; 0 without a lock. */
  readonly token: number;
  /** The number of scheduled times between the previous run and this one that never started. */
  readonly missed: number;
  /** The error message, or the reason for a skip. */
  readonly reason: string | undefined;
  readonly revision: number;
}

/** What `jobs --forget` leaves behind, so that a stale copy cannot bring the job back. */
interface Tombstone {
  /** Everything up to this revision is deleted, except the claim. */
  readonly revision: number;
  /** Set once a claim in the future has been deleted. */
  readonly voided: VoidedClaims | undefined;
}

/** The claims below a revision that are for a time after `afterMs`. */
interface VoidedClaims {
  readonly afterMs: number;
  readonly revision: number;
}

export const MAX_RUNS = 10;

export const NO_JOB: JobRecord = {
  claim: undefined,
  fence: 0,
  schedule: undefined,
  runs: [],
  lastSuccess: undefined,
  lastFailure: undefined,
  tombstone: undefined,
};

/** Merges two copies, or a copy and some changed fields. The order of the arguments does not matter. */
export function mergeJobs(first: JobRecord, second: Partial<JobRecord>): JobRecord {
  const tombstone = mergeTombstones(first.tombstone, second.tombstone);
  const a = afterTombstone(first, tombstone);
  const b = afterTombstone({ ...NO_JOB, ...second }, tombstone);

  return {
    claim: greater(a.claim, b.claim, compareClaims),
    fence: Math.max(a.fence, b.fence),
    schedule: greater(a.schedule, b.schedule, compareSchedules),
    runs: mergeRuns([...a.runs, ...b.runs]),
    lastSuccess: greater(a.lastSuccess, b.lastSuccess, compareAttempts),
    lastFailure: greater(a.lastFailure, b.lastFailure, compareAttempts),
    tombstone,
  };
}

/** Adds a run, or a later state of a run. */
export function withRun(record: JobRecord, run: RunEntry): JobRecord {
  return mergeJobs(record, {
    runs: [run],
    lastSuccess: run.outcome === "succeeded" ? run : undefined,
    lastFailure: isFailure(run) ? run : undefined,
  });
}

/**
 * Adds a scheduled time that no host has claimed. If some host did run it after all, that run takes
 * precedence.
 */
export function withSkip(
  record: JobRecord,
  skip: { readonly scheduledMs: number; readonly reason: string; readonly label: string },
  nowMs: number,
): JobRecord {
  const revision = nextRevision(record, nowMs * 1000);
  const unclaimed = { attempt: 0, token: 0, missed: 0, startedMs: nowMs, endedMs: undefined };
  return withRun(record, { ...skip, ...unclaimed, outcome: "skipped", revision });
}

/**
 * A revision above all those in `record`: a Lamport clock that starts from `floor`, which is a fencing token
 * or the time in microseconds. A plain counter would start over after a data loss, and a host that writes
 * back an old schedule would then override a newer one.
 */
export function nextRevision(record: JobRecord, floor: number): number {
  const { claim, fence, schedule, runs, lastSuccess, lastFailure, tombstone } = record;
  const parts = [claim, schedule, lastSuccess, lastFailure, tombstone, ...runs];
  return Math.max(floor, fence + 1, ...parts.map((part) => (part?.revision ?? 0) + 1));
}

/**
 * Deletes everything but the claim, without which the last run would start again. A claim in the future, left
 * by a host with a wrong clock, is moved back to the current time.
 */
export function withTombstone(record: JobRecord, nowMs: number, toleranceMs: number): JobRecord {
  const revision = nextRevision(record, nowMs * 1000);
  const latestMs = nowMs + toleranceMs;
  const isClaimInFuture = record.claim !== undefined && record.claim.scheduledMs > latestMs;

  if (!isClaimInFuture) return mergeJobs(record, { tombstone: { revision, voided: undefined } });
  return mergeJobs(record, {
    tombstone: { revision, voided: { afterMs: latestMs, revision } },
    claim: { scheduledMs: nowMs, revision },
  });
}

/**
 * Records that the runs for which `isAbandoned` holds will get no result from their hosts. If such a host was
 * only frozen, its late result still takes precedence.
 */
export function withAbandonedRuns(record: JobRecord, isAbandoned: (run: RunEntry) => boolean): JobRecord {
  return record.runs
    .filter((run) => isInProgress(run) && isAbandoned(run))
    .map((run): RunEntry => ({ ...run, outcome: "interrupted" }))
    .reduce(withRun, record);
}

/** False for a name that was never used as a job, or was forgotten. */
export function isJob({ schedule, runs }: JobRecord): boolean {
  return schedule !== undefined || runs.length > 0;
}

export function runFor({ runs }: JobRecord, scheduledMs: number): RunEntry | undefined {
  return runs.find((run) => run.scheduledMs === scheduledMs);
}

/** Undefined if the run began without retries, or a later run has been claimed. */
export function retryTermsOf({ claim }: JobRecord, scheduledMs: number): RetryTerms | undefined {
  return claim?.scheduledMs === scheduledMs ? claim.retries : undefined;
}

/** The most times that the job's code can have been called for this run. */
export function attemptsStarted(run: RunEntry | undefined): number {
  if (run === undefined || run.outcome === "skipped") return 0;
  return run.isWithdrawn === true ? run.attempt - 1 : run.attempt;
}

/** The attempts that count towards the run's limit. */
export function attemptsUsed(run: RunEntry): number {
  return attemptsStarted(run) - (run.handovers ?? 0);
}

/** The history, and the last success and failure, which may be older. A run can occur more than once. */
export function knownRuns({ runs, lastSuccess, lastFailure }: JobRecord): readonly RunEntry[] {
  return [...runs, lastSuccess, lastFailure].filter((run) => run !== undefined);
}

/** The scheduled time that the job was given, whether the run was scheduled or manual. */
export function givenMs(run: RunEntry): number | undefined {
  return run.scheduledMs ?? run.forMs;
}

export function hasSucceeded(record: JobRecord, scheduledMs: number): boolean {
  return knownRuns(record).some((run) => run.outcome === "succeeded" && givenMs(run) === scheduledMs);
}

/** True for a manual run that was given a time that hadn't come yet. */
export function isPremature({ forMs = -Infinity, startedMs }: RunEntry): boolean {
  return forMs > startedMs;
}

/** The scheduled time that a manual run repeats. */
export function repeatedMs({ forMs, startedMs }: RunEntry): number | undefined {
  return forMs === startedMs ? undefined : forMs;
}

/** The run that started last. Only that one can still hold the lock. */
export function latestStarted(runs: readonly RunEntry[]): RunEntry | undefined {
  return runs
    .filter(({ outcome }) => outcome !== "skipped")
    .reduce<RunEntry | undefined>((latest, run) => greater(latest, run, compareAttempts), undefined);
}

export function isInProgress({ outcome }: RunEntry): boolean {
  return outcome === "running";
}

export function isFailure({ outcome }: RunEntry): boolean {
  return outcome === "failed" || outcome === "timed-out" || outcome === "interrupted";
}

/**
 * Where a run belongs in the history. A manual run counts from its end, so the skips that it causes don't
 * push it out.
 */
export function positionMs(run: RunEntry): number {
  return run.scheduledMs ?? run.endedMs ?? run.startedMs;
}

function afterTombstone(record: JobRecord, tombstone: Tombstone | undefined): JobRecord {
  if (tombstone === undefined) return record;
  const { revision, voided } = tombstone;
  const kept = <Part extends { readonly revision: number }>(part: Part | undefined): Part | undefined =>
    part !== undefined && part.revision > revision ? part : undefined;

  // Any other claim survives. A run may have been claimed while the operator's command was in flight, and
  // deleting that claim would let a late host start the run again.
  const { claim } = record;
  const isVoid =
    claim !== undefined &&
    voided !== undefined &&
    claim.revision < voided.revision &&
    claim.scheduledMs > voided.afterMs;

  return {
    claim: isVoid ? undefined : claim,
    fence: record.fence,
    schedule: kept(record.schedule),
    runs: record.runs.filter(kept),
    lastSuccess: kept(record.lastSuccess),
    lastFailure: kept(record.lastFailure),
    tombstone,
  };
}

function mergeRuns(all: readonly RunEntry[]): readonly RunEntry[] {
  const byRun = new Map<number | string, RunEntry>();
  for (const run of all) {
    const id = run.scheduledMs ?? `manual ${run.token}`;
    const other = byRun.get(id);
    if (other === undefined || compareAttempts(run, other) > 0) byRun.set(id, run);
  }
  const sorted = [...byRun.values()].sort((a, b) => positionMs(b) - positionMs(a) || compareAttempts(b, a));

  // A hung run causes one skip after another, and they must not push it out of the history. Nor must manual
  // runs push out the last scheduled one, which would end its retries.
  const lastClaimed = sorted.find(({ scheduledMs, attempt }) => scheduledMs !== undefined && attempt > 0);
  const pinned = new Set([latestStarted(sorted), lastClaimed].filter((run) => run !== undefined));
  let room = MAX_RUNS - pinned.size;
  return sorted.filter((run) => pinned.has(run) || room-- > 0);
}

function compareAttempts(a: RunEntry, b: RunEntry): number {
  return (
    // A host that could not reach the servers reports a skip, although another host may have run the job.
    Math.sign(a.attempt) - Math.sign(b.attempt) ||
    a.revision - b.revision ||
    a.token - b.token ||
    a.attempt - b.attempt ||
    // Another host may have found a retry without its lock, and called it interrupted, before it was
    // withdrawn.
    Number(a.isWithdrawn ?? false) - Number(b.isWithdrawn ?? false) ||
    OUTCOMES.indexOf(a.outcome) - OUTCOMES.indexOf(b.outcome) ||
    (a.endedMs ?? 0) - (b.endedMs ?? 0) ||
    // The rest only breaks ties. Most merges get this far, because they compare two copies of the same entry.
    compareTexts(a.label, b.label) ||
    compareOptional(a.scheduledMs, b.scheduledMs) ||
    a.startedMs - b.startedMs ||
    a.missed - b.missed ||
    compareOptional(a.reason, b.reason) ||
    compareOptional(a.forMs, b.forMs) ||
    compareOptional(a.previousMs, b.previousMs) ||
    compareOptional(a.retryMs, b.retryMs) ||
    compareOptional(a.handovers, b.handovers) ||
    compareOptional(a.interrupted?.token, b.interrupted?.token)
  );
}

function compareClaims(a: Claim, b: Claim): number {
  return (
    a.scheduledMs - b.scheduledMs ||
    a.revision - b.revision ||
    // In a tie, the claim with fewer retries wins.
    compareOptional(b.retries?.maxAttempts, a.retries?.maxAttempts) ||
    compareOptional(a.retries?.windowMs, b.retries?.windowMs)
  );
}

function compareSchedules(a: StoredSchedule, b: StoredSchedule): number {
  const textOf = ({ label, cron, timeZone, sinceMs }: StoredSchedule): string =>
    `${label} ${cron} ${timeZone} ${sinceMs}`;
  return a.revision - b.revision || compareTexts(textOf(a), textOf(b)) || (a.nextMs > b.nextMs ? 1 : -1);
}

function mergeTombstones(a: Tombstone | undefined, b: Tombstone | undefined): Tombstone | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return {
    revision: Math.max(a.revision, b.revision),
    voided: greater(a.voided, b.voided, (x, y) => x.revision - y.revision || x.afterMs - y.afterMs),
  };
}

/** Breaks ties, so that all servers choose the same winner. */
function compareTexts(a: string, b: string): number {
  if (a === b) return 0;
  return a > b ? 1 : -1;
}

function compareOptional<T extends number | string>(a: T | undefined, b: T | undefined): number {
  if (a === b) return 0;
  return b === undefined || (a !== undefined && a > b) ? 1 : -1;
}

function greater<T>(a: T | undefined, b: T | undefined, compare: (a: T, b: T) => number): T | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return compare(a, b) >= 0 ? a : b;
}
