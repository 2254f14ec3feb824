/** The options of `runOnce`, and their validation. */
import { InvalidOptionError } from "../../core/errors/errors.js";
import { optionNames, rejectUnknownOptions, checkInteger } from "../../core/errors/validate.js";
import { formatMs } from "../../core/errors/format.js";
import type { LockerCore } from "../../core/locker/core.js";
import { calendarOf } from "../../core/locker/time/system.js";
import { resolveAcquire, type AcquireOptions, type ResolvedAcquire } from "../../core/options/calls.js";
import type { RunIdentity, RunQuery } from "../rules/last-run.js";
import type { Deployment } from "../../core/store/backend.js";
import { MAX_LOOKBACK_MS } from "../rules/job-retention.js";
import { parseCron, type CronSchedule } from "./cron.js";
import { resolveRunOptions, type RunOptions, type RunPolicy } from "./run-options.js";

/**
 * Options for `runOnce`. Set one of `cron`, `scheduledAt` and `everyMs`. The options for `acquire` also
 * apply, except `keepAlive`. A retry waits for unavailable backends as long as the remaining retries would
 * have taken, and at least for `waitMs` and for a minute plus one quarantine (92 seconds by default).
 */
export interface RunOnceOptions extends RunOptions, Omit<AcquireOptions, "keepAlive"> {
  /**
   * The job's schedule, such as "0 3 * * *". The call stands for the latest scheduled time, however late it
   * comes, up to 40 days. The schedule is stored, so that `quorum-lock jobs` reports a run that is overdue.
   */
  readonly cron?: string | undefined;
  /** The IANA time zone of `cron`, such as "Europe/Berlin". Default "UTC". */
  readonly timeZone?: string | undefined;
  /**
   * The scheduled time of this run. It must be a whole second, the same on every host, and at most 40 days in
   * the past. The run is skipped if a run for this time or a later one has already started.
   */
  readonly scheduledAt?: Date | undefined;
  /**
   * The period of the job in milliseconds, at most 40 days. The run is skipped if the previous run started
   * less than one period ago. To allow for a timer that fires early, the period ends 10% sooner, but at most
   * 30 minutes. If daylight saving time began in this host's time zone during the last period, it is an hour
   * shorter, unless it is under two hours.
   *
   * Prefer `cron` if your trigger can be late: after a late run, the next punctual one would be skipped.
   */
  readonly everyMs?: number | undefined;
  /**
   * Cancels the wait with `ABORTED`. Once the job has started, it aborts the job's own signal too. The
   * attempt is then recorded as interrupted, and if the job returns, the call rejects with this signal's
   * reason. To limit only the wait, use `waitMs`.
   */
  readonly signal?: AbortSignal | undefined;
}

/** @internal */
export interface ResolvedRun extends RunQuery, RunPolicy {
  readonly lock: ResolvedAcquire;
}

/** A period ends a little early, so that a host whose scheduler fires early still runs its job. */
const TOLERANCE_FRACTION = 0.1;
/** Without this cap, a daily job that is tried every hour would run every 22 hours. */
const MAX_TOLERANCE_MS = 30 * 60_000;
/** Allows for a restart or a failover, for clock skew between hosts, and for delays on a busy host. */
const OUTAGE_MS = 60_000;

const OPTIONS = optionNames<RunOnceOptions>({
  cron: true,
  timeZone: true,
  scheduledAt: true,
  everyMs: true,
  retries: true,
  retryDelayMs: true,
  timeoutMs: true,
  ifUnknown: true,
  ttlMs: true,
  waitMs: true,
  signal: true,
  label: true,
});

/** Throws `INVALID_OPTION`. @internal */
export function resolveRun(core: LockerCore, options: RunOnceOptions): ResolvedRun {
  rejectUnknownOptions(options, OPTIONS, "the options of runOnce");
  const { scheduledAt, everyMs, ttlMs, waitMs, signal, label, timeZone } = options;
  if (timeZone !== undefined)
    throw new InvalidOptionError("timeZone", "omitted unless cron is set", timeZone);

  return {
    identity: identityOf(core, { scheduledAt, everyMs }),
    ...resolveRunOptions(options, "run"),
    lock: resolveAcquire({ ttlMs, waitMs, signal, label }, core.resolved, "job"),
  };
}

/**
 * Replaces `cron` and `timeZone` with the current scheduled time. Rejects with `INVALID_OPTION` or
 * `MISSING_PACKAGE`. @internal
 */
export async function resolveCron(
  { clockWatch, resolved, system }: LockerCore,
  { cron, timeZone = "UTC", ...options }: RunOnceOptions & { readonly cron: string },
): Promise<{ readonly times: CronSchedule; readonly options: RunOnceOptions }> {
  if (options.scheduledAt !== undefined || options.everyMs !== undefined)
    throw new InvalidOptionError("cron", "omitted if scheduledAt or everyMs is set", cron);

  // A scheduler on this host follows its clock even if that is ahead. One elsewhere is on time even if it is
  // behind.
  const nowMs = Math.max(calendarOf(system).wallMs(), clockWatch.timeOfDayMs());
  const times = await parseCron({ cron, timeZone });
  const scheduledMs = times.triggeredAt(nowMs, resolved.deployment.clockSkewMs);
  if (scheduledMs < clockWatch.timeOfDayMs() - MAX_LOOKBACK_MS)
    throw new InvalidOptionError("cron", "a schedule that was due in the last 40 days", cron);
  return { times, options: { ...options, scheduledAt: new Date(scheduledMs) } };
}

/** A wait that outlasts the restart of a backend, and its quarantine. @internal */
export function outageWaitMs({ quarantineMs }: Deployment): number {
  return Math.ceil(quarantineMs) + OUTAGE_MS;
}

function identityOf(
  { clockWatch, resolved, system }: LockerCore,
  { scheduledAt, everyMs }: RunOnceOptions,
): RunIdentity {
  const nowMs = clockWatch.timeOfDayMs();
  if (scheduledAt !== undefined && everyMs === undefined) {
    // The caller's scheduler follows this host's own clock. If that is ahead, the run waits for the backends'
    // time.
    const latestMs = Math.max(nowMs, calendarOf(system).wallMs());
    const { clockSkewMs } = resolved.deployment;
    return { kind: "scheduled", atMs: checkScheduledAt(scheduledAt, { nowMs, latestMs, clockSkewMs }) };
  }
  if (everyMs !== undefined && scheduledAt === undefined) {
    checkInteger("everyMs", everyMs, { min: 1, max: MAX_LOOKBACK_MS }, " (40 days)");
    return { kind: "period", apartMs: apartMsOf(everyMs, nowMs) };
  }
  throw new InvalidOptionError(
    "scheduledAt",
    "set unless cron or everyMs is set (pass exactly one of them)",
    scheduledAt,
  );
}

function checkScheduledAt(
  scheduledAt: Date,
  { nowMs, latestMs, clockSkewMs }: Readonly<Record<"nowMs" | "latestMs" | "clockSkewMs", number>>,
): number {
  const ms = scheduledAt instanceof Date ? scheduledAt.getTime() : Number.NaN;
  const refuse = (rule: string): never => {
    throw new InvalidOptionError("scheduledAt", rule, scheduledAt);
  };

  if (Number.isNaN(ms)) refuse("a valid Date");
  // A claim in the future would block every run until then.
  if (ms > latestMs + clockSkewMs) refuse(`at most ${formatMs(clockSkewMs)} (clockSkewMs) in the future`);
  if (ms < nowMs - MAX_LOOKBACK_MS) refuse("at most 40 days in the past");
  if (ms % 1000 !== 0)
    refuse("the scheduled time, in whole seconds and the same on every host, not the current time");
  return ms;
}

/** The minimum time between two runs, for a period that ends now. */
function apartMsOf(everyMs: number, nowMs: number): number {
  const zoneOffsetMs = (atMs: number): number => new Date(atMs).getTimezoneOffset() * 60_000;
  // When daylight saving time begins, two consecutive runs are an hour closer to each other.
  const skippedMs = Math.max(0, zoneOffsetMs(nowMs - everyMs) - zoneOffsetMs(nowMs));
  const periodMs = everyMs < 2 * skippedMs ? everyMs : everyMs - skippedMs;
  return periodMs - Math.min(TOLERANCE_FRACTION * periodMs, MAX_TOLERANCE_MS);
}
