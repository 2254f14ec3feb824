/** The types of what jobs report to listeners and to the log. */
import type { LeaseEvent } from "../../core/locker/report/events.js";

/** The events of a locker's jobs, by name. Their warnings go to the locker's `warning` event. */
export interface JobEvents {
  /**
   * A job attempt in this process threw an error, timed out, or returned after it had lost its lock. If no
   * caller receives that error, as with `schedule`, there is also a `warning`.
   */
  readonly jobFailed: {
    readonly job: string;
    /** Undefined for a manual run. */
    readonly scheduledAt: Date | undefined;
    /** The attempt number, starting at 1. */
    readonly attempt: number;
    /** True if a retry is pending, which any host may start. */
    readonly willRetry: boolean;
    readonly error: unknown;
  };
  /**
   * This process did not start a run, usually because another process did. If `schedule` finds that no host
   * will start a scheduled run, it emits a `warning` instead.
   */
  readonly jobSkipped: {
    readonly job: string;
    /** Undefined if the job uses `everyMs`. */
    readonly scheduledAt: Date | undefined;
    /** As in the outcome of `runOnce`. */
    readonly reason: SkipReason;
  };
}

/** Why a run was not started. `RunOnceResult` describes each reason. */
export type SkipReason =
  | "already-ran"
  | "superseded"
  | "still-running"
  | "retry-pending"
  | "no-quorum"
  | "unknown"
  | "clock-ahead"
  | "lock-lost";

/** One attempt of a job's run in this process. @internal */
export interface AttemptEvent extends Pick<LeaseEvent, "token" | "label"> {
  readonly job: string;
  /** Undefined for a manual run. */
  readonly scheduledAt: Date | undefined;
  readonly attempt: number;
}

/** The events, and what only goes to the log. @internal */
export interface LoggedEvents extends JobEvents {
  /** `handedOverBy` is the label of the host that stopped the previous attempt for a shutdown. */
  readonly jobStarted: AttemptEvent & { readonly handedOverBy: string | undefined };
  readonly jobSucceeded: AttemptEvent;
  readonly jobHandedOver: AttemptEvent;
}
