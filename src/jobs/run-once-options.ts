/** The options of `runOnce`, and their validation. */
import { InvalidOptionError } from "../errors/errors.js";
import { rejectUnknownOptions, checkInteger } from "../errors/validate.js";
import type { LockerCore } from "../locker/core.js";
import { resolveAcquire, type AcquireOptions, type ResolvedAcquire } from "../options/calls.js";
import { oneOf } from "../options/checks.js";
import { LIMITS } from "../options/limits.js";
import type { RunIdentity, RunRequest } from "../protocol/last-run.js";

/** Options of one `runOnce`: either `scheduledAt` or `everyMs`, and the rest as for `acquire`. */
export interface RunOnceOptions extends Omit<AcquireOptions, "keepAlive"> {
  /**
   * The scheduled time of this run, in whole seconds and the same on every host. The run is skipped if a run for this
   * or a later time has started. At most 40 days ago.
   */
  readonly scheduledAt?: Date | undefined;
  /**
   * The period of the job in milliseconds, if the scheduled time is not known. The run is skipped if another one started
   * less than 0.9 periods ago. If daylight saving time has begun in this host's zone since then, the period counts as
   * an hour shorter, unless it is under two hours. At most 40 days.
   */
  readonly everyMs?: number | undefined;
  /**
   * What to do with a run that failed, or whose host died. "skip", the default, never starts it again. "rerun" starts it
   * again until it has succeeded, on a host that is still waiting or calls later.
   */
  readonly ifInterrupted?: "skip" | "rerun" | undefined;
  /**
   * What to do if the servers cannot know whether this run has started: they lost data, were changed or were first used
   * after its scheduled time, or within its period. "run", the default, accepts a rare repeated run. "skip" accepts a
   * rare lost one.
   */
  readonly ifUnknown?: "run" | "skip" | undefined;
}

/** @internal */
export interface ResolvedRun extends RunRequest {
  readonly ifUnknown: "run" | "skip";
  readonly lock: ResolvedAcquire;
}

/** A period ends a little early, so that a host whose scheduler fires early still runs its job. */
const PERIOD_FRACTION = 0.9;

const OPTIONS: ReadonlySet<string> = new Set<keyof RunOnceOptions>([
  "scheduledAt",
  "everyMs",
  "ifInterrupted",
  "ifUnknown",
  "ttlMs",
  "waitMs",
  "signal",
  "label",
]);

/** Throws `INVALID_OPTION`. @internal */
export function resolveRun(core: LockerCore, options: RunOnceOptions): ResolvedRun {
  rejectUnknownOptions(options, OPTIONS, "the options of runOnce");
  const { scheduledAt, everyMs, ifInterrupted = "skip", ifUnknown = "run", ...lock } = options;
  const mayRerun = oneOf("ifInterrupted", ifInterrupted, ["skip", "rerun"]) === "rerun";

  return {
    identity: identityOf(core, { scheduledAt, everyMs }),
    retry: { maxAttempts: mayRerun ? Infinity : 1, isFailureFinal: false },
    ifUnknown: oneOf("ifUnknown", ifUnknown, ["run", "skip"]),
    lock: resolveAcquire(lock, core.resolved, { keepAlive: true, isJob: true }),
  };
}

function identityOf(
  { clockWatch, resolved }: LockerCore,
  { scheduledAt, everyMs }: RunOnceOptions,
): RunIdentity {
  const nowMs = clockWatch.timeOfDayMs();
  if (scheduledAt !== undefined && everyMs === undefined) {
    return { kind: "scheduled", atMs: checkScheduledAt(scheduledAt, nowMs, resolved.deployment.clockSkewMs) };
  }
  if (everyMs !== undefined && scheduledAt === undefined) {
    checkInteger("everyMs", everyMs, { min: 1, max: LIMITS.maxLookbackMs }, " (40 days)");
    return { kind: "period", apartMs: apartMsOf(everyMs, nowMs) };
  }
  throw new InvalidOptionError("scheduledAt", "given, or everyMs, but not both", scheduledAt);
}

function checkScheduledAt(scheduledAt: Date, nowMs: number, clockSkewMs: number): number {
  const ms = scheduledAt instanceof Date ? scheduledAt.getTime() : Number.NaN;
  const refuse = (rule: string): never => {
    throw new InvalidOptionError("scheduledAt", rule, scheduledAt);
  };

  if (Number.isNaN(ms)) refuse("a valid Date");
  // A claim in the future would block every run until then.
  if (ms > nowMs + clockSkewMs) refuse(`at most ${clockSkewMs} ms (clockSkewMs) ahead of now`);
  if (ms < nowMs - LIMITS.maxLookbackMs) refuse("at most 40 days ago");
  if (ms % 1000 !== 0)
    refuse("the scheduled time, in whole seconds and the same on every host, not the current time");
  return ms;
}

/** The minimum time between two runs, for a period that ends now. */
function apartMsOf(everyMs: number, nowMs: number): number {
  const zoneOffsetMs = (atMs: number): number => new Date(atMs).getTimezoneOffset() * 60_000;
  // When daylight saving time begins, two consecutive runs are an hour closer to each other.
  const skippedMs = Math.max(0, zoneOffsetMs(nowMs - everyMs) - zoneOffsetMs(nowMs));
  return PERIOD_FRACTION * (everyMs < 2 * skippedMs ? everyMs : everyMs - skippedMs);
}
