/**
 * An operator's request that some host run a job now.
 *
 * The request is part of the job's record, and is treated like a scheduled time. A host takes it under the job's lock, on
 * a quorum, and only if a quorum has lost no data since it was made (`last-run.ts`). So it starts at most one run, even if
 * a snapshot or another host's memory brings it back untaken.
 *
 * Hosts can't read every job's record at every poll. They read one shared record, the inbox, in which each job's name
 * hashes to a slot. A slot holds the latest deadline of any request for its jobs, and hosts read those jobs until then.
 * The inbox is only a hint: losing it can delay a request until it expires, but never start a run.
 */
import { givenMs, knownRuns, NO_JOB, type JobRecord, type RunEntry, type RunRequest } from "./job-record.js";
import type { JobStatus } from "./job-status.js";
import type { RunQuery } from "./last-run.js";

/** More slots make the inbox longer, and fewer make a request cause more reads. */
export const INBOX_SLOTS = 64;

/** The update that announces a request in the inbox. */
export function announcement(slot: number, { deadlineMs }: RunRequest): JobRecord {
  return { ...NO_JOB, inbox: Array.from({ length: slot + 1 }, (_, i) => (i === slot ? deadlineMs : 0)) };
}

export function mayHaveRequest({ inbox }: JobRecord, slot: number, nowMs: number): boolean {
  return nowMs < (inbox[slot] ?? 0);
}

/** The request that is waiting for a host, if any. */
export function openRequest(record: JobRecord, nowMs: number): RunRequest | undefined {
  const { request } = record;
  if (request === undefined || request.isTaken) return undefined;
  return obstacleTo(request, record, nowMs) === undefined ? request : undefined;
}

export type RequestObstacle = "replaced" | "cancelled" | "expired" | "already-succeeded";

/** Why a request must not start a run, apart from having been taken. A host checks this before and after it takes one. */
export function obstacleTo(
  request: RunRequest,
  record: JobRecord,
  nowMs: number,
): RequestObstacle | undefined {
  const stored = record.request;
  if (stored === undefined || !isSameRequest(stored, request)) return "replaced";
  if (stored.isCancelled) return "cancelled";
  if (nowMs >= request.deadlineMs) return "expired";

  // The operator saw a failure, but a retry or a colleague's request has succeeded since.
  const isRepeatOfSuccess = request.repeat !== undefined && hasSucceeded(record, request.repeat.scheduledMs);
  return isRepeatOfSuccess && !request.isForced ? "already-succeeded" : undefined;
}

export function isSameRequest(a: RunEntry["request"], b: RunRequest): boolean {
  return a?.revision === b.revision && a.label === b.label;
}

export function queryFor({ requestedMs, revision }: Pick<RunRequest, "requestedMs" | "revision">): RunQuery {
  return {
    identity: { kind: "requested", atMs: requestedMs, revision },
    maxAttempts: 1,
  };
}

export function hasSucceeded(record: JobRecord, scheduledMs: number): boolean {
  return knownRuns(record).some((run) => run.outcome === "succeeded" && givenMs(run) === scheduledMs);
}

/** The time that a request repeats by default: that of the last run, unless it succeeded. */
export function unsuccessfulMs({ skipped, lastFinished }: JobStatus): number | undefined {
  const last = skipped ?? lastFinished;
  return last === undefined || last.outcome === "succeeded" ? undefined : givenMs(last);
}
