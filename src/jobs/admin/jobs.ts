/** The operator's view of jobs: list and forget them. */
import { BackendError, LASTING_FAULTS } from "../../core/errors/errors.js";
import { isFormatError, observeJob, readJob, writeBack, type JobSnapshot } from "../records/job-store.js";
import { awaitConnections } from "../../core/locker/query/await-connections.js";
import { peekAt } from "../../core/locker/query/query.js";
import { jobNamesOn } from "../../core/locker/query/job-names.js";
import { jobReport, type JobReport } from "../records/job-report.js";
import { isJob, mergeJobs, withTombstone, type JobRecord } from "../rules/job-record.js";
import { availabilityAtFailure, noQuorumText } from "../../core/locker/query/condition.js";
import { groupedByText } from "../../core/errors/messages.js";
import { adviceOf } from "../../core/errors/remedies.js";
import type { JobCore } from "../records/job-core.js";
import { requireJobStorage } from "../records/require-job-storage.js";

/** Enough to keep the job queue busy. */
const JOBS_AT_ONCE = 512;

/**
 * The jobs, sorted by name. If too few backends respond or can list jobs, it yields those that it finds, and
 * then rejects with a backend's error. It does the same if a newer version has written some of the records.
 * @internal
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

/**
 * Resolves to undefined if there is no such job. Rejects with a backend's error if too few respond. @internal
 */
export async function getJob(core: JobCore, name: string): Promise<JobReport | undefined> {
  await learnMembership(core);
  return reportOf(core, name);
}

/** As `getJob`, for a caller that asks the servers for their state itself. @internal */
export function reportOf(core: JobCore, name: string): Promise<JobReport | undefined> {
  return core.jobQueue.run("background", async () => {
    const snapshot = await readFromAll(core, name);
    if (!exists(snapshot)) return undefined;

    return jobReport(name, await observeJob(core, name, snapshot), core.clockWatch.timeOfDayMs());
  });
}

/**
 * Resolves to the job as it was. Rejects with the error of a backend unless a quorum has the change.
 * @internal
 */
export async function forgetJob(core: JobCore, name: string): Promise<JobReport | undefined> {
  await learnMembership(core);
  return core.jobQueue.run("start", async () => {
    const snapshot = await readFromAll(core, name);
    const write = async (record: JobRecord): Promise<JobRecord> => {
      const written = await writeBack(core, name, { snapshot, record, mustWrite: true });
      if (!written.isWritten) throw noQuorumError(core);
      return written.record;
    };

    if (!exists(snapshot)) {
      // An earlier forget may not be durable yet, or may have missed a server. Either could bring the job
      // back.
      if (snapshot.record.tombstone !== undefined) await write(snapshot.record);
      return undefined;
    }
    const observed = await observeJob(core, name, snapshot);

    const nowMs = core.clockWatch.timeOfDayMs();
    const record = withTombstone(snapshot.record, nowMs, 2 * core.resolved.deployment.clockSkewMs);

    const changed = {
      ...observed,
      record: mergeJobs(observed.record, await write(record)),
      corruption: undefined,
    };
    return jobReport(name, isJob(changed.record) ? changed : observed, nowMs);
  });
}

/** A new client must find out which servers are members before it can count a quorum. */
async function learnMembership(core: JobCore): Promise<void> {
  requireJobStorage(core);
  await awaitConnections(core, "quorum");
  await Promise.all(core.endpoints.map((endpoint) => peekAt(core, endpoint)));
}

async function readFromAll(core: JobCore, name: string): Promise<JobSnapshot> {
  const snapshot = await readJob(core, name, { waitFor: "all", isReadOnly: true });
  if (!snapshot.hasQuorum) throw snapshot.formatError ?? noQuorumError(core);
  return snapshot;
}

function exists({ record, corruption }: JobSnapshot): boolean {
  return isJob(record) || corruption !== undefined;
}

function noQuorumError(core: JobCore): Error {
  const faults = availabilityAtFailure(core).impaired.flatMap(({ error }) => error ?? []);
  return (
    combined(faults) ??
    new BackendError("BACKEND_REFUSED", { backend: "majority", detail: noQuorumText(core) })
  );
}

/**
 * The first fault, with the others in its message. On its own, it would read like the harmless loss of one
 * server.
 */
function combined([first, ...others]: readonly BackendError[]): BackendError | undefined {
  if (first === undefined || others.length === 0) return first;
  const rest = others.map(({ backend, detail }) => ({
    backend,
    text: detail === first.detail ? "same error" : detail,
  }));
  const detail = [first.detail, ...groupedByText(rest)].join("; ");
  return new BackendError(first.code, { backend: first.backend, detail, ...adviceOf(first) }, first.cause);
}
