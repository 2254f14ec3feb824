/** Decides whether a write to a job's record has reached a quorum. */
import type { JobUpdate } from "./job-copy.js";
import { mergeJobs, type JobRecord } from "./job-record.js";

export interface WriteResult {
  /** True if a quorum has merged the update. */
  readonly isWritten: boolean;
  /** The update, merged with the servers' copies. */
  readonly record: JobRecord;
  /** Set if there is no quorum, and some server has refused the update; see `JobUpdate.isRefutedBy`. */
  readonly refusal?: Refusal | undefined;
}

export interface Refusal {
  /** The merge of the copies that refute the update. */
  readonly record: JobRecord;
  /** True if every server has refused, so that none can have stored the update. */
  readonly isUnanimous: boolean;
}

/** `replies` has each member's copy after the write. Returns undefined while the missing ones could still make a quorum. */
export function tallyWrite(
  update: JobUpdate,
  replies: readonly (JobRecord | "fault" | undefined)[],
  quorum: number,
): WriteResult | undefined {
  const copies = replies.filter((reply) => typeof reply === "object");
  const refuting = copies.filter((copy) => update.isRefutedBy?.(copy) === true);
  const records = copies.filter((copy) => !refuting.includes(copy));
  const outstanding = replies.filter((reply) => reply === undefined).length;
  if (records.length < quorum && records.length + outstanding >= quorum) return undefined;

  const isWritten = records.length >= quorum;
  const record = records.reduce(mergeJobs, update.record);
  if (isWritten || refuting.length === 0) return { isWritten, record };
  const isUnanimous = refuting.length === replies.length;
  return { isWritten, record, refusal: { record: refuting.reduce(mergeJobs), isUnanimous } };
}
