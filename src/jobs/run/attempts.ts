/** Calls a job once under its lock, and records the result. A retry is another start (`start.ts`), not a loop in here. */
import { elapsedMs } from "../../protocol/time.js";
import { trustedTtlMs } from "../../protocol/validity.js";
import { attemptsStarted, runFor } from "../rules/job-record.js";
import { delayAfter, msUntilRetry, pendingRetry, type PendingRetry } from "../rules/retry.js";
import { hasSucceeded } from "../rules/run-request.js";
import { LeaseLostError, type TimeoutError } from "../../errors/errors.js";
import { JobScope } from "../../locker/hold/job-scope.js";
import { resultIfHeld } from "../../locker/hold/run-under.js";
import { sleep, type Interruption } from "../../locker/time/interruption.js";
import { calendarOf } from "../../locker/time/system.js";
import type { RunTracker } from "./run-tracker.js";
import { stoppingOf, type Run } from "./start.js";
import type { RunPolicy, ScheduledRun } from "./run-options.js";
import { formatTime, warnAboutJob } from "./warn.js";

export interface Attempts<T> extends Pick<RunPolicy, "timeoutMs"> {
  readonly job: (run: ScheduledRun) => T | Promise<T>;
}

export type AttemptResult<T> =
  | { readonly hasFailed: false; readonly value: T }
  | { readonly hasFailed: true; readonly error: unknown; readonly willRetry: boolean };

export interface AttemptOptions {
  /** Somebody receives the last error, which then needs no warning. */
  readonly hasCaller: boolean;
  /** When the next run takes this one's place. No retry is announced for a later time. */
  readonly supersededMs?: (() => number) | undefined;
}

/** What happens if the attempt fails. */
interface OnFailure {
  /** The delay before the next attempt, counted from now. Undefined if there is none. */
  readonly retryInMs: () => number | undefined;
  readonly warn: (error: unknown, willRetry: boolean) => void;
}

const NEXT_RUN_FIRST = "the next run is due before a retry would be";
const NO_RETRY: OnFailure = { retryInMs: () => undefined, warn: () => undefined };

/** Makes the attempt that `tracker` has claimed, and releases the lock. Never rejects. */
export function attemptRun<T>(
  run: Run & Attempts<T>,
  tracker: RunTracker,
  { hasCaller, supersededMs }: AttemptOptions,
): Promise<AttemptResult<T>> {
  const { core, maxAttempts } = run;
  const { attempt, inputs, lease } = tracker;
  const delayMs = delayAfter(attempt, run);

  const [startedAt, startedMs] = [core.system.now(), core.clockWatch.timeOfDayMs()];
  let hasAnnouncedRetry = false;

  const retryInMs = (): number | undefined => {
    if (delayMs === undefined) return undefined;
    // Ending the retries can't be undone, so it must not depend on a wall clock that has jumped since the claim.
    const retryMs = startedMs + elapsedMs(startedAt, core.system.now()) + delayMs;
    return retryMs < (supersededMs?.() ?? Infinity) ? delayMs : undefined;
  };
  const warn = (error: unknown, willRetry: boolean): void => {
    hasAnnouncedRetry = willRetry;
    if (hasCaller && !willRetry) return;
    const last = delayMs !== undefined && !willRetry ? `; ${NEXT_RUN_FIRST}` : "";
    const which = maxAttempts > 1 ? ` (attempt ${attempt} of ${maxAttempts}${last})` : "";
    warnOfFailure(run, `its run scheduled for ${formatTime(inputs.scheduledMs)}${which}`, error);
  };

  return run.locks.releaseAfter(lease, async () => {
    const result = await attemptOnce(run, tracker, { retryInMs, warn });
    if (!result.hasFailed)
      await tracker.succeed(maxAttempts > 1 ? trustedTtlMs(run.lock.ttlMs, core.clockBounds) : 0);
    // A timeout is reported at once, but the delay only begins when the job returns.
    else if (hasAnnouncedRetry && !result.willRetry) warnIfNotRetried(run, tracker, NEXT_RUN_FIRST);
    return result;
  });
}

/** A manual run has one attempt, because somebody is waiting for its result. Settles as `withLock` does. */
export async function attemptManually<T>(attempts: Attempts<T>, tracker: RunTracker): Promise<T> {
  const result = await attemptOnce(attempts, tracker, NO_RETRY);
  if (result.hasFailed) throw result.error;
  await tracker.succeed(0);
  return result.value;
}

/**
 * Calls the job once, records a failure, and resolves when the job returns. The attempt only succeeds if the job returns
 * before its signal has aborted. A billing job that leaves its loop after 7 of 40 customers also returns normally.
 */
async function attemptOnce<T>(
  { job, timeoutMs }: Attempts<T>,
  tracker: RunTracker,
  { retryInMs, warn }: OnFailure,
): Promise<AttemptResult<T>> {
  const { lease, attempt } = tracker;
  const { scheduledMs, previousMs } = tracker.inputs;
  const previousRunAt = previousMs === undefined ? undefined : new Date(previousMs);

  const report = (error: unknown, delayMs: number | undefined): void => {
    const willRetry = delayMs !== undefined;
    warn(error, willRetry);
    tracker.noteFailure(error, { willRetry });
  };
  // The timeout is recorded at once. A job that hangs and ignores its signal would otherwise show as running forever.
  let hasTimedOut = false;
  const onTimeout = (error: TimeoutError): void => {
    hasTimedOut = true;
    report(error, retryInMs());
    void tracker.recordTimeout();
  };

  try {
    const value = await new JobScope(lease, { key: lease.key, timeoutMs, onTimeout }).run((own) =>
      job({ scheduledAt: new Date(scheduledMs), previousRunAt, attempt, lease: own, signal: own.signal }),
    );
    return { hasFailed: false, value: resultIfHeld(lease, value) };
  } catch (error) {
    const delayMs = retryInMs();
    if (!hasTimedOut) report(error, delayMs);
    await tracker.recordFailure(delayMs);
    return { hasFailed: true, error, willRetry: delayMs !== undefined };
  }
}

/** `which` names the run, as in "the run that alice requested". */
export function warnOfFailure(
  { core, name }: Pick<Run, "core" | "name">,
  which: string,
  error: unknown,
): void {
  if (error instanceof LeaseLostError && error.key === name)
    warnAboutJob(core, name, { code: "JOB_INTERRUPTED", what: `lost its lock during ${which}`, error });
  else warnAboutJob(core, name, { code: "JOB_FAILED", what: `failed in ${which}`, error });
}

/** Sleeps until the pending retry that this host knows of is due. Returns that retry, for `Run.awaited`. */
export async function awaitRetry(
  { core, hooks }: Pick<Run, "core" | "hooks">,
  interruption: Interruption,
): Promise<PendingRetry | undefined> {
  const retry = pendingRetry(hooks.known());
  if (retry !== undefined)
    await sleep(calendarOf(core.system), msUntilRetry(retry, core.clockWatch.timeOfDayMs()), interruption);
  return retry;
}

/** `jobFailed` has announced a retry, so a host that gives it up must say so, unless it knows that another has taken over. */
export function warnIfNotRetried(run: Run, failed: RunTracker, reason: string): void {
  const { core, name, hooks, maxAttempts } = run;
  const { scheduledMs } = failed.inputs;
  const record = hooks.known();
  if (attemptsStarted(runFor(record, scheduledMs)) > failed.attempt || hasSucceeded(record, scheduledMs))
    return;

  const why = stoppingOf(run).interrupted()
    ? "it is being stopped here, and leaves the retry to other hosts"
    : reason;
  const what =
    `was not retried on this host after attempt ${failed.attempt} of ${maxAttempts} of its run scheduled for ` +
    `${formatTime(scheduledMs)}: ${why}`;
  warnAboutJob(core, name, { code: "JOB_NOT_RETRIED", what });
}
