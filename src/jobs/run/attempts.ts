/**
 * Calls a job once under its lock, and records the result. A retry is another start (`start.ts`), not a loop
 * in here.
 */
import { elapsedMs } from "../../core/protocol/time.js";
import { trustedTtlMs } from "../../core/protocol/validity.js";
import { attemptsStarted, hasSucceeded, runFor } from "../rules/job-record.js";
import { attemptLimit } from "../rules/last-run.js";
import { delayAfter, msUntilRetry, pendingRetry, retriesEndMs, type PendingRetry } from "../rules/retry.js";
import { isCleanStop, LeaseLostError, ShutdownError, type TimeoutError } from "../../core/errors/errors.js";
import { CallbackScope } from "../../core/locker/hold/callback-scope.js";
import { resultIfHeld } from "../../core/locker/hold/run-under.js";
import { either, NEVER, sleep, type Interruption } from "../../core/locker/time/interruption.js";
import { calendarOf } from "../../core/locker/time/system.js";
import { callJob } from "./nested-runs.js";
import { hasLostLock, JobInterruptedError, type RunTracker } from "./run-tracker.js";
import type { Run } from "./start.js";
import type { ScheduledRun } from "./run-options.js";
import { formatTime, warnAboutJob } from "./warn.js";

export interface Attempts<T> extends Pick<Run, "timeoutMs" | "callerSignal"> {
  readonly job: (run: ScheduledRun) => T | Promise<T>;
}

export type AttemptResult<T> =
  | { readonly kind: "succeeded"; readonly value: T }
  | { readonly kind: "failed"; readonly error: unknown; readonly willRetry: boolean }
  | { readonly kind: "handed-over"; readonly error: ShutdownError };

export interface AttemptOptions {
  /** Somebody receives the last error, which then needs no warning. */
  readonly hasCaller: boolean;
  /** When the next run takes this one's place. No retry is announced for a later time. */
  readonly supersededMs?: (() => number) | undefined;
}

/** What happens if the attempt doesn't succeed. */
interface Aftermath {
  readonly hasRetriesLeft: boolean;
  /** The delay before the next attempt, counted from now. Undefined if there is none. */
  readonly retryInMs: () => number | undefined;
  readonly warn: (error: unknown, willRetry: boolean) => void;
  /** Interrupts when a shutdown wants the run to be handed over. */
  readonly shutdown: Interruption;
  /** True if another host would still be allowed to resume the run when this one has stopped. */
  readonly isResumable: () => boolean;
  /** How long to keep trying to record a handover. */
  readonly recordForMs: number;
}

const NEXT_RUN_FIRST = "the next run is due before a retry would be";
const ONLY_ATTEMPT: Aftermath = {
  hasRetriesLeft: false,
  retryInMs: () => undefined,
  warn: () => undefined,
  shutdown: NEVER,
  isResumable: () => false,
  recordForMs: 0,
};

/** Makes the attempt that `tracker` has claimed, and releases the lock. Never rejects. */
export function attemptRun<T>(
  run: Run & Attempts<T>,
  tracker: RunTracker,
  { hasCaller, supersededMs }: AttemptOptions,
): Promise<AttemptResult<T>> {
  const { core } = run;
  const { handover } = run.locks;
  const { attempt, handovers, inputs, lease, record } = tracker;
  const maxAttempts = attemptLimit(record, inputs.scheduledMs, run.maxAttempts);
  const delayMs = delayAfter(attempt - handovers, { ...run, maxAttempts });
  const recordForMs = maxAttempts > 1 ? trustedTtlMs(run.lock.ttlMs, core.clockBounds) : 0;

  // Ending the retries can't be undone, so it must not depend on a wall clock that has jumped since the
  // claim.
  const [startedAt, startedMs] = [core.system.now(), core.clockWatch.timeOfDayMs()];
  const nowMs = (): number => startedMs + elapsedMs(startedAt, core.system.now());
  let hasAnnouncedRetry = false;

  const retryInMs = (): number | undefined =>
    delayMs !== undefined && nowMs() + delayMs < (supersededMs?.() ?? Infinity) ? delayMs : undefined;

  // If no host would resume the run, stopping it early would only lose the rest of its work.
  const isResumable = (): boolean => {
    const endMs = supersededMs?.() ?? retriesEndMs(record, inputs.scheduledMs);
    return maxAttempts > 1 && nowMs() + handover.drainLeftMs < endMs;
  };
  const warn = (error: unknown, willRetry: boolean): void => {
    hasAnnouncedRetry = willRetry;
    if (hasCaller && !willRetry) return;
    const last = delayMs !== undefined && !willRetry ? `; ${NEXT_RUN_FIRST}` : "";
    const which = maxAttempts > 1 ? ` (attempt ${attempt} of ${maxAttempts + handovers}${last})` : "";
    warnOfFailure(run, `its run scheduled for ${formatTime(inputs.scheduledMs)}${which}`, error);
  };

  const aftermath = {
    hasRetriesLeft: delayMs !== undefined,
    retryInMs,
    warn,
    shutdown: handover.due,
    isResumable,
    recordForMs,
  };

  return run.locks.releaseAfter(lease, async () => {
    const result = await attemptOnce(run, tracker, aftermath);
    if (result.kind === "succeeded") await tracker.succeed(recordForMs);
    // A timeout is reported at once, but the delay only begins when the job returns.
    else if (hasAnnouncedRetry && result.kind === "failed" && !result.willRetry)
      warnIfNotRetried(run, tracker, NEXT_RUN_FIRST);
    return result;
  });
}

/** A manual run has one attempt, because somebody is waiting for its result. Settles as `withLock` does. */
export async function attemptManually<T>(attempts: Attempts<T>, tracker: RunTracker): Promise<T> {
  const result = await attemptOnce(attempts, tracker, ONLY_ATTEMPT);
  if (result.kind !== "succeeded") throw result.error;
  await tracker.succeed(0);
  return result.value;
}

/**
 * Calls the job once, records a failure or a handover, and resolves when the job returns. The attempt only
 * succeeds if the job returns before its signal has aborted. A billing job that leaves its loop after 7 of 40
 * customers also returns normally.
 */
async function attemptOnce<T>(
  { job, timeoutMs, callerSignal }: Attempts<T>,
  tracker: RunTracker,
  { hasRetriesLeft: isRetried, retryInMs, warn, shutdown, isResumable, recordForMs }: Aftermath,
): Promise<AttemptResult<T>> {
  const { lease, attempt } = tracker;
  const { scheduledMs, previousMs } = tracker.inputs;
  const previousRunAt = previousMs === undefined ? undefined : new Date(previousMs);
  tracker.reportStart();

  const isAborted = (): boolean => callerSignal?.aborted === true;
  const report = (error: unknown, delayMs: number | undefined): void => {
    const willRetry = delayMs !== undefined;
    warn(error, willRetry);
    tracker.noteFailure(error, { willRetry, isAborted: isAborted() });
  };
  // The timeout is recorded at once. A job that hangs and ignores its signal would otherwise show as running
  // forever.
  let hasTimedOut = false;
  const onTimeout = (error: TimeoutError): void => {
    hasTimedOut = true;
    report(error, retryInMs());
    void tracker.recordTimeout();
  };

  const scope = new CallbackScope(lease, { key: lease.key, timeoutMs, isRetried, onTimeout });
  let stop: ShutdownError | undefined;
  const askToStop = (): void => {
    if (!isResumable()) return;
    stop = new ShutdownError(lease.key);
    scope.abortOnceRead(stop);
  };
  // A job that never looks at its signal can't have stopped for it. If it finishes within the drain, it
  // needn't be repeated.
  const mayHaveStopped = (): boolean => stop !== undefined && scope.isSignalRead;
  if (shutdown.interrupted()) askToStop();
  const stopListening = shutdown.listen(askToStop);
  const followCaller = (): void => scope.abort(callerSignal?.reason);
  if (isAborted()) followCaller();
  const stopFollowing = either(NEVER, callerSignal).listen(followCaller);

  try {
    const value = await scope.run((own) =>
      callJob(lease.key, () =>
        job({
          scheduledAt: new Date(scheduledMs),
          previousRunAt,
          attempt,
          lease: own,
          get signal() {
            return own.signal;
          },
        }),
      ),
    );
    resultIfHeld(lease, value, { isRetried });
    if (mayHaveStopped()) throw stop as ShutdownError;
    callerSignal?.throwIfAborted();
    return { kind: "succeeded", value };
  } catch (error) {
    // Whatever a job throws after its signal has aborted, the abort may have been what stopped it.
    const isShutdown =
      mayHaveStopped() || (error instanceof JobInterruptedError && error.isShutdown && isResumable());
    if (isShutdown && !hasTimedOut && !hasLostLock(lease)) {
      const isOurs = stop !== undefined && isCleanStop(error, stop);
      const ownError = isOurs ? undefined : error;
      await tracker.handOver(ownError, recordForMs);
      return { kind: "handed-over", error: new ShutdownError(lease.key, ownError) };
    }

    // Suppose a leader steps down during a run. The next leader's call would skip a run whose retry isn't due
    // yet.
    const delayMs = isAborted() && isRetried && !hasTimedOut ? 0 : retryInMs();
    if (!hasTimedOut) report(error, delayMs);
    await tracker.recordFailure(delayMs);
    return { kind: "failed", error, willRetry: delayMs !== undefined };
  } finally {
    stopListening();
    stopFollowing();
  }
}

/** `which` names the run, as in "its run scheduled for 03:00". */
function warnOfFailure({ core, name }: Pick<Run, "core" | "name">, which: string, error: unknown): void {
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

/**
 * `jobFailed` has announced a retry, so a host that gives it up must say so, unless it knows that another has
 * taken over.
 */
export function warnIfNotRetried(run: Run, failed: RunTracker, reason: string): void {
  const { core, name, hooks } = run;
  const { scheduledMs } = failed.inputs;
  const maxAttempts = attemptLimit(failed.record, scheduledMs, run.maxAttempts) + failed.handovers;
  const record = hooks.known();
  if (attemptsStarted(runFor(record, scheduledMs)) > failed.attempt || hasSucceeded(record, scheduledMs))
    return;

  const what =
    `was not retried on this host after attempt ${failed.attempt} of ${maxAttempts} of its run scheduled for ` +
    `${formatTime(scheduledMs)}: ${reason}. See quorum-lock jobs`;
  warnAboutJob(core, name, { code: "JOB_SKIPPED", what });
}
