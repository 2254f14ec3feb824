import type {
  LeaseLostError,
  LockHeldError,
  NoQuorumError,
  QuarantinedError,
} from "../../core/errors/errors.js";
import type { SkipReason } from "../records/job-events.js";

/** The outcome of `runOnce`. */
export type RunOnceResult<T> =
  | { readonly ran: true; readonly result: T }
  | {
      readonly ran: false;
      /**
       * - "already-ran": the run has started, here or on another host. Also, an attempt has failed in this
       *   call, and another host has then completed the run.
       * - "superseded": a run with a later scheduled time has started, and the history has no record of this
       *   run. If the scheduled time is recent, check the hosts' clocks.
       */
      readonly reason: "already-ran" | "superseded";
      /** The scheduled time of the latest run, or its start time if the job uses `everyMs`. */
      readonly lastRunAt: Date;
    }
  | {
      readonly ran: false;
      /**
       * - "still-running": the job's lock was held for the whole wait, or a run that has lost it is still
       *   going here.
       * - "retry-pending": an attempt of this run has failed in another call, and its retry is due after the
       *   end of the wait.
       * - "no-quorum": too few backends responded, or too many are quarantined.
       * - "unknown": the backends cannot determine whether the run has started, and `ifUnknown` is "skip".
       *   Also, the call has waited until its scheduled time was over 40 days ago, so the record of that run
       *   may have expired.
       * - "clock-ahead": according to the backends' clocks, the scheduled time is still in the future.
       * - "lock-lost": this process was frozen or lost the quorum just before it would have started the job.
       */
      readonly reason: Exclude<SkipReason, "already-ran" | "superseded">;
      /** The underlying error, if the run was skipped because the lock could not be acquired or was lost. */
      readonly error?: LockHeldError | NoQuorumError | QuarantinedError | LeaseLostError;
    };

/** @internal */
export type NotRun = Extract<RunOnceResult<never>, { readonly ran: false }>;
