/**
 * Merges the records of all jobs into servers that may lack them: new members, and members that have lost
 * data.
 *
 * Suppose a monthly job has run, and A, B and C are then restarted or replaced one by one. Without this, its
 * claim and its history would be gone with the last of them, and the next call of `runOnce` would repeat the
 * run.
 *
 * Copying never makes a run due. Only a server that has lost no data since the scheduled time can declare
 * that (`jobs/rules/last-run.ts`), and a copy doesn't change when a server last lost data. A claim keeps its
 * age.
 */
import { BackendError, type BackendErrorCode } from "../errors/errors.js";
import type { Endpoint } from "../locker/endpoint/endpoint.js";
import { jobNamesOn } from "../locker/query/job-names.js";
import type { LockerCore } from "../locker/core.js";

/** Limited, so that lock requests don't queue behind them. */
const JOBS_AT_ONCE = 8;

const ABSENT: ReadonlySet<BackendErrorCode> = new Set([
  "BACKEND_TIMEOUT",
  "BACKEND_NOT_CONNECTED",
  "BACKEND_UNRESPONSIVE",
]);

export interface CopyRequest {
  readonly members: readonly Endpoint[];
  readonly joining?: readonly Endpoint[];
  /** Called once the number of jobs is known. */
  readonly onListed?: (jobCount: number) => void;
}

export interface CopyResult {
  /** The members whose jobs can't be listed, if the other members may not know every job. */
  readonly unlisted: readonly Endpoint[];
  readonly faults: readonly BackendError[];
  readonly jobCount: number;
  /** False if all of those jobs have been forgotten or have lapsed. */
  readonly hasLiveJobs: boolean;
}

/**
 * Copies from the members to each other, and to the servers that are `joining`. Skips backends that only
 * store locks. Rejects only with `CLOSED`.
 */
export async function copyJobs(core: LockerCore, request: CopyRequest): Promise<CopyResult> {
  const members = request.members.filter(({ storesJobs }) => storesJobs);
  const joining = request.joining?.filter(({ storesJobs }) => storesJobs) ?? [];
  const faults: BackendError[] = [];
  const noteFault = (error: unknown): readonly string[] => {
    if (!(error instanceof BackendError)) throw error;
    faults.push(error);
    return [];
  };

  const listing = members.filter(({ backend }) => backend.capabilities.lists);
  const listings = await Promise.all(listing.map((endpoint) => jobNamesOn(core, endpoint).catch(noteFault)));
  const names = missingFirst(listings);
  request.onListed?.(names.length);

  // A server that has failed is not asked again, or each job would wait for its timeout.
  const isUp = ({ backend }: Endpoint): boolean =>
    !faults.some((fault) => fault.backend === backend.name && ABSENT.has(fault.code));
  let hasLiveJobs = false;
  for (let i = 0; i < names.length; i += JOBS_AT_ONCE) {
    // The code that understands a record is only loaded once there is one.
    const copyRecord =
      core.hooks.copyRecord ?? (await import("../../jobs/records/copy-record.js")).recordCopier(core);
    const servers = { members: members.filter(isUp), joining: joining.filter(isUp) };
    const copied = await Promise.all(
      names.slice(i, i + JOBS_AT_ONCE).map((name) => copyRecord(name, servers)),
    );
    faults.push(...copied.flatMap((each) => each.faults));
    hasLiveJobs ||= copied.some(({ isLive }) => isLive);
  }

  // Each job is on a quorum, so it is only missed if a whole quorum can't list it.
  const unlisted = members.filter((endpoint) => !listing.includes(endpoint));
  return {
    unlisted: unlisted.length < core.membership.quorum && listing.length > 0 ? [] : unlisted,
    faults,
    jobCount: names.length,
    hasLiveJobs,
  };
}

/**
 * Starts with the jobs that some member lacks. Otherwise, short-lived processes would all copy the same few
 * jobs.
 */
function missingFirst(listings: readonly (readonly string[])[]): readonly string[] {
  const copies = new Map<string, number>();
  for (const name of listings.flat()) copies.set(name, (copies.get(name) ?? 0) + 1);
  return [...copies].sort(([, a], [, b]) => a - b).map(([name]) => name);
}
