/** The public types of `schedule`, and the validation of its options. */
import { InvalidOptionError } from "../../core/errors/errors.js";
import {
  notAFunctionError,
  optionNames,
  rejectUnknownOptions,
  checkInteger,
} from "../../core/errors/validate.js";
import type { LockerCore } from "../../core/locker/core.js";
import { resolveAcquire, type AcquireOptions, type ResolvedAcquire } from "../../core/options/calls.js";
import { MAX_LOOKBACK_MS } from "../rules/job-retention.js";
import { parseCron, type CronSchedule } from "../run/cron.js";
import { resolveRunOptions, type RunOptions, type RunPolicy, type ScheduledRun } from "../run/run-options.js";

/** Options for `Jobs.schedule`. */
export interface ScheduleOptions extends RunOptions, Pick<AcquireOptions, "ttlMs" | "label"> {
  /**
   * A cron expression such as "0 3 * * *". With six fields, the first specifies the seconds. EventBridge and
   * Quartz expressions that would mean something else here are rejected.
   */
  readonly cron: string;
  /**
   * An IANA time zone such as "Europe/Berlin". Default: "UTC", regardless of the host's time zone. To get the
   * day or month of a run, format its `scheduledAt` in this zone. In UTC, it may fall on another day.
   */
  readonly timeZone?: string | undefined;
  /**
   * How long after its scheduled time a run may still start, in milliseconds, provided that the next run is
   * not yet due. Default: one hour. From 10 seconds to 40 days.
   */
  readonly catchUpMs?: number | undefined;
}

export type ScheduledFunction = (run: ScheduledRun) => unknown;

/** A job that this process schedules. */
export interface ScheduledJob {
  readonly name: string;
  /** The next scheduled time. Undefined if there is none, and after `stop`. */
  readonly nextRunAt: Date | undefined;
  /**
   * Runs the job immediately in this process, under its lock and without retries. With `scheduledAt`, it
   * repeats that run, even if the run has succeeded. The history lists it as a manual run, which does not
   * replace a future one. Rejects with the job's error, or as `withLock` does.
   */
  trigger(scheduledAt?: Date): Promise<void>;
  /**
   * Stops this process from starting further runs or retries. Resolves once this process's current run, if
   * any, has ended and released its lock. If called from within that run, it resolves immediately.
   */
  stop(): Promise<void>;
}

/** @internal */
export interface ResolvedSchedule extends RunPolicy {
  readonly times: CronSchedule;
  readonly catchUpMs: number;
  readonly lock: ResolvedAcquire;
  readonly job: ScheduledFunction;
}

/** @internal */
export const CATCH_UP_MS_DEFAULT = 3_600_000;
/** Hosts are not all equally fast. */
const MIN_CATCH_UP_MS = 10_000;

const OPTIONS = optionNames<ScheduleOptions>({
  cron: true,
  timeZone: true,
  catchUpMs: true,
  retries: true,
  retryDelayMs: true,
  timeoutMs: true,
  ifUnknown: true,
  ttlMs: true,
  label: true,
});

/** The time of a run to repeat, which must fit into a job record. Throws `INVALID_OPTION`. @internal */
export function checkRunTime(scheduledAt: Date): number {
  const year = scheduledAt instanceof Date ? scheduledAt.getUTCFullYear() : Number.NaN;
  if (year >= 1 && year <= 9_999) return scheduledAt.getTime();
  throw new InvalidOptionError("scheduledAt", "a valid Date with a four-digit year", scheduledAt);
}

/** Rejects with `INVALID_OPTION` or `MISSING_PACKAGE`. @internal */
export async function resolveSchedule(
  core: LockerCore,
  options: ScheduleOptions,
  job: ScheduledFunction,
): Promise<ResolvedSchedule> {
  rejectUnknownOptions(options, OPTIONS, "the options of schedule");
  const { cron, timeZone = "UTC", catchUpMs = CATCH_UP_MS_DEFAULT, ttlMs, label } = options;
  if (typeof job !== "function") throw notAFunctionError("job", job);

  checkInteger("catchUpMs", catchUpMs, { min: MIN_CATCH_UP_MS, max: MAX_LOOKBACK_MS });

  return {
    catchUpMs,
    ...resolveRunOptions(options, "skip"),
    lock: resolveAcquire({ ttlMs, label }, core.resolved, "job"),
    job,
    times: await parseCron({ cron, timeZone }),
  };
}
