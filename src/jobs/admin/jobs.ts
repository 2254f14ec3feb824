/** The operator's view of jobs: list, pause, resume and forget them. */
import {
  BackendError,
  InvalidOptionError,
  LASTING_FAULTS,
  MissingPackageError,
} from "../../errors/errors.js";
import { optionNames, checkInteger, rejectUnknownOptions } from "../../errors/validate.js";
import { parseCron } from "../run/cron.js";
import {
  isFormatError,
  jobNamesOn,
  observeJob,
  readJob,
  writeBack,
  type JobSnapshot,
} from "../records/job-store.js";
import { withNextRun } from "../run/stored-schedule.js";
import { awaitConnections } from "../../locker/query/await-connections.js";
import { peekAt } from "../../locker/query/query.js";
import { jobReport, type JobReport } from "../records/job-report.js";
import {
  isJob,
  isPaused,
  mergeJobs,
  nextRevision,
  withSkip,
  withTombstone,
  type JobRecord,
} from "../rules/job-record.js";
import { storedLabel, storedReason } from "../rules/job-limits.js";
import { MAX_LOOKBACK_MS } from "../rules/job-retention.js";
import { nextRunMs } from "../rules/job-status.js";
import { isReadable, ownLabelOf } from "../../protocol/owner.js";
import { availabilityAtFailure, noQuorumText } from "../../locker/query/condition.js";
import { groupedByText } from "../../errors/messages.js";
import { adviceOf } from "../../errors/remedies.js";
import type { JobCore } from "../records/job-core.js";
import { requireJobStorage } from "../records/require-job-storage.js";

/** Enough to keep the job queue busy. */
const JOBS_AT_ONCE = 512;

/**
 * The jobs, sorted by name. If too few backends respond or can list jobs, it yields those that it finds, and then rejects
 * with a backend's error. It does the same if a newer version has written some of the records. @internal
 */
export async function* listJobs(core: JobCore): AsyncGenerator<JobReport, void, undefined> {
  const { names, gap } = await jobNames(core);
  let failure = gap;
  const deferFormatError = (error: unknown): undefined => {
    if (!isFormatError(error)) throw error;
    failure ??= error;
  };

  for (let at = 0; at < names.length; at += JOBS_AT_ONCE) {
    const reports = await Promise.all(
      names.slice(at, at + JOBS_AT_ONCE).map((name) => reportOf(core, name).catch(deferFormatError)),
    );
    yield* reports.filter((report) => report !== undefined);
  }
  if (failure !== undefined) throw failure;
}

/** `gap` says why names may be missing. */
async function jobNames(core: JobCore): Promise<{ readonly names: readonly string[]; readonly gap?: Error }> {
  const { membership } = core;
  await learnMembership(core);

  const listings = await Promise.allSettled(
    membership.listedMembers().map((endpoint) => jobNamesOn(core, endpoint)),
  );
  const listed = listings.filter((listing) => listing.status === "fulfilled");
  const names = [...new Set(listed.flatMap(({ value }) => value))].sort();
  // A job is on a quorum. These servers must overlap with every quorum, or the list could be incomplete.
  if (listed.length > membership.size - membership.quorum) return { names };

  const errors = listings.flatMap((listing): unknown[] =>
    listing.status === "rejected" ? [listing.reason] : [],
  );
  const faults = errors.filter((error) => error instanceof BackendError);
  if (faults.length < errors.length) throw errors.find((error) => !(error instanceof BackendError));
  // The first fault sets the code. A server that is down is news, and one that can never list is not.
  const isLasting = ({ code }: BackendError): number => Number(LASTING_FAULTS.has(code));
  return {
    names,
    gap: combined(faults.toSorted((a, b) => isLasting(a) - isLasting(b))) ?? noQuorumError(core),
  };
}

/** Resolves to undefined if there is no such job. Rejects with a backend's error if too few respond. @internal */
export async function getJob(core: JobCore, name: string): Promise<JobReport | undefined> {
  await learnMembership(core);
  return reportOf(core, name);
}

/** As `getJob`, for a caller that asks the servers for their state itself. @internal */
export function reportOf(core: JobCore, name: string): Promise<JobReport | undefined> {
  return core.jobQueue.run("background", async () => {
    const snapshot = await readFromAll(core, name);
    if (!exists(snapshot)) return undefined;

    const observed = await observeJob(core, name, snapshot);
    const nowMs = core.clockWatch.timeOfDayMs();
    const record = await afterTimedPause(observed.record, nowMs);
    return jobReport(name, { ...observed, record }, nowMs);
  });
}

/** Options for `Admin.pauseJob`. */
export interface PauseOptions {
  /** How long the pause lasts, in milliseconds: from 1,000 to 40 days. Default: until the job is resumed. */
  readonly forMs?: number | undefined;
  /** Why the job is paused, for the next person on call. Truncated to about 180 characters. */
  readonly reason?: string | undefined;
  /** Who is pausing it. Default: the locker's label. */
  readonly pausedBy?: string | undefined;
}

const PAUSE_OPTIONS = optionNames<PauseOptions>({ forMs: true, reason: true, pausedBy: true });

/** @internal */
export function pauseJob(core: JobCore, name: string, options: PauseOptions): Promise<JobReport | undefined> {
  rejectUnknownOptions(options, PAUSE_OPTIONS, "the options of pauseJob");
  const { forMs, pausedBy } = options;
  if (pausedBy !== undefined) checkPerson("pausedBy", pausedBy);
  if (forMs !== undefined) checkInteger("forMs", forMs, { min: 1_000, max: MAX_LOOKBACK_MS }, " (40 days)");
  if (options.reason !== undefined && (typeof options.reason !== "string" || options.reason.trim() === "")) {
    throw new InvalidOptionError("reason", "a non-empty string", options.reason);
  }

  return changeJob(core, name, (record, { nowMs, label, revision }) => {
    const current = isPaused(record) ? record.pause : undefined;
    const pausedMs = current?.pausedMs ?? nowMs;
    const reason = options.reason ?? current?.reason;
    const terms = {
      ...(forMs !== undefined && { untilMs: nowMs + forMs }),
      ...(reason !== undefined && { reason: storedReason(reason) }),
    };
    // Pausing a paused job confirms the pause, which ends the warning that a resume may have been lost.
    const confirmed = isPaused(record) ? { confirmedMs: Math.floor(nowMs) } : {};
    const paused = mergeJobs(record, {
      pause: {
        pausedMs,
        resumedMs: undefined,
        ...confirmed,
        ...terms,
        label: storedLabel(pausedBy ?? label),
        revision,
      },
    });

    // Nothing is caught up after a pause, so a run that is already overdue would disappear without a trace.
    const scheduledMs = nextRunMs(record);
    if (scheduledMs > nowMs) return paused;
    return withSkip(
      paused,
      { scheduledMs, reason: "it had not started when the job was paused", label },
      nowMs,
    );
  });
}

/** @internal */
export function resumeJob(core: JobCore, name: string): Promise<JobReport | undefined> {
  return changeJob(core, name, (record, { nowMs, label, revision }) => {
    // Written even if the servers show no pause: they may have lost it, and a host would then write it back.
    const { pausedMs = 0, resumedMs = isPaused(record) ? nowMs : 0 } = record.pause ?? {};
    return skipPausedTimes(mergeJobs(record, { pause: { pausedMs, resumedMs, label, revision } }), nowMs);
  });
}

/** @internal */
export function forgetJob(core: JobCore, name: string): Promise<JobReport | undefined> {
  const toleranceMs = 2 * core.resolved.deployment.clockSkewMs;
  return changeJob(core, name, (record, { nowMs }) => withTombstone(record, nowMs, toleranceMs));
}

/** Checks the name of an operator. Throws `INVALID_OPTION`. @internal */
export function checkPerson(option: string, name: string): void {
  if (typeof name === "string" && name !== "" && isReadable(name)) return;
  throw new InvalidOptionError(option, "readable text, without line breaks or control characters", name);
}

interface Change {
  readonly nowMs: number;
  readonly label: string;
  readonly revision: number;
}

/** Resolves to the changed job, or to the old one if it is gone. Rejects with the error of a backend unless a quorum has the change. */
async function changeJob(
  core: JobCore,
  name: string,
  change: (record: JobRecord, context: Change) => JobRecord | Promise<JobRecord>,
): Promise<JobReport | undefined> {
  await learnMembership(core);
  return core.jobQueue.run("start", async () => {
    const snapshot = await readFromAll(core, name);
    const write = async (record: JobRecord): Promise<JobRecord> => {
      const written = await writeBack(core, name, { snapshot, record, mustWrite: true });
      if (!written.isWritten) throw noQuorumError(core);
      return written.record;
    };

    if (!exists(snapshot)) {
      // An earlier forget may not be durable yet, or may have missed a server. Either could bring the job back.
      if (snapshot.record.tombstone !== undefined) await write(snapshot.record);
      return undefined;
    }
    const observed = await observeJob(core, name, snapshot);

    const nowMs = core.clockWatch.timeOfDayMs();
    const label = storedLabel(ownLabelOf(core.resolved.ownerSuffix));
    const revision = nextRevision(snapshot.record, nowMs * 1000);
    const record = await change(await afterTimedPause(snapshot.record, nowMs), { nowMs, label, revision });

    const changed = {
      ...observed,
      record: mergeJobs(observed.record, await write(record)),
      corruption: undefined,
    };
    return jobReport(name, isJob(changed.record) ? changed : observed, nowMs);
  });
}

function afterTimedPause(record: JobRecord, nowMs: number): JobRecord | Promise<JobRecord> {
  return record.pause?.untilMs === undefined || isPaused(record) ? record : skipPausedTimes(record, nowMs);
}

/** The hosts do this too, but they may have been shut down for the pause. The job would then be overdue on resume. */
async function skipPausedTimes(record: JobRecord, nowMs: number): Promise<JobRecord> {
  if (record.schedule === undefined) return record;
  try {
    return withNextRun(record, await parseCron(record.schedule), nowMs);
  } catch (error) {
    // The first host that starts will advance the next run.
    if (error instanceof MissingPackageError || error instanceof InvalidOptionError) return record;
    throw error;
  }
}

/** A new client must find out which servers are members before it can count a quorum. @internal */
export async function learnMembership(core: JobCore): Promise<void> {
  requireJobStorage(core);
  await awaitConnections(core, "quorum");
  await Promise.all(core.endpoints.map((endpoint) => peekAt(core, endpoint)));
}

/** @internal */
export async function readFromAll(core: JobCore, name: string): Promise<JobSnapshot> {
  const snapshot = await readJob(core, name, { waitFor: "all", isReadOnly: true });
  if (!snapshot.hasQuorum) throw snapshot.formatError ?? noQuorumError(core);
  return snapshot;
}

function exists({ record, corruption }: JobSnapshot): boolean {
  return isJob(record) || corruption !== undefined;
}

/** @internal */
export function noQuorumError(core: JobCore): Error {
  const faults = availabilityAtFailure(core).impaired.flatMap(({ error }) => error ?? []);
  return (
    combined(faults) ??
    new BackendError("BACKEND_REFUSED", { backend: "majority", detail: noQuorumText(core) })
  );
}

/** The first fault, with the others in its message. On its own, it would read like the harmless loss of one server. */
function combined([first, ...others]: readonly BackendError[]): BackendError | undefined {
  if (first === undefined || others.length === 0) return first;
  const rest = others.map(({ backend, detail }) => ({
    backend,
    text: detail === first.detail ? "same error" : detail,
  }));
  const detail = [first.detail, ...groupedByText(rest)].join("; ");
  return new BackendError(first.code, { backend: first.backend, detail, ...adviceOf(first) }, first.cause);
}
