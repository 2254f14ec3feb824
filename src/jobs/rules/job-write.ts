/** Decides whether a write to a job's record has reached a quorum. */
import type { JobUpdate } from "./job-copy.js";
import { mergeJobs, type JobRecord } from "./job-record.js";

export interface WriteResult {
  /** True if a quorum has merged the update. */
  readonly isWritten: boolean;
  /** The update, merged with the servers' copies. */
  readonly record: JobRecord;
}

/**
 * `replies` has each member's copy after the write. Returns undefined while the missing ones could still make
 * a quorum.
 */
export function tallyWrite(
  update: JobUpdate,
  replies: readonly (JobRecord | "fault" | undefined)[],
  quorum: number,
): WriteResult | undefined {
  const records = replies.filter((reply) => typeof reply === "object");
  const outstanding = replies.filter((reply) => reply === undefined).length;
  if (records.length < quorum && records.length + outstanding >= quorum) return undefined;

  return { isWritten: records.length >= quorum, record: records.reduce(mergeJobs, update.record) };
}
