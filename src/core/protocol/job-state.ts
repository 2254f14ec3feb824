/**
 * What the record of a run (`recipes/recorded-run.ts`) says about the job under a minimum hold. No decision
 * about a lock depends on this.
 */
import type { KeyStatus } from "./key-status.js";
import { runIdOf, watchedIdOf } from "./owner.js";

/**
 * The state of the job under a minimum hold. Only "running" means that a process is using the lock.
 * - "running": its process is alive, or has died within the last `ttlMs`.
 * - "finished": the command of `run --min-hold` has succeeded, or a callback has ended in any way.
 * - "failed": the command of `run --min-hold` has failed, or was stopped.
 */
export type JobState = "running" | "finished" | "failed";

/** The key doesn't name the job's key, because two jobs may share only some of their keys. */
const RECORD_PREFIX = "quorum-lock#run-";

export function recordKeyOf(runId: string): string {
  return RECORD_PREFIX + runId;
}

export function isRecordKey(key: string): boolean {
  return key.startsWith(RECORD_PREFIX);
}

/** The key of the record that a held lock names, if it is a minimum hold. */
export function recordKeyFor({ state, owner = "" }: KeyStatus): string | undefined {
  const runId = state === "held" ? (runIdOf(owner) ?? watchedIdOf(owner)) : undefined;
  return runId === undefined ? undefined : recordKeyOf(runId);
}

/** Undefined if the backends disagree about the record, or too few of them can vote. */
export function jobState(hold: KeyStatus, record: KeyStatus, maxValidityMs: number): JobState | undefined {
  const recordsOutcome = runIdOf(hold.owner ?? "") !== undefined;
  if (record.state === "free") return recordsOutcome ? "failed" : "finished";
  if (record.state !== "held") return undefined;

  // The record of a success outlasts its hold by `maxValidityMs`. A running job renews both locks, so its
  // record is at most a third of that ahead.
  const aheadMs = (record.remainingMs ?? 0) - (hold.remainingMs ?? 0);
  return recordsOutcome && aheadMs > maxValidityMs / 2 ? "finished" : "running";
}
