/** Calls a job, with its timeout and its retries, while this host holds the lock. */
import { trustedTtlMs } from "../../protocol/validity.js";
import { attemptsStarted, runFor } from "../rules/job-record.js";
import { hasSucceeded } from "../rules/run-request.js";
import { AbortedError, ClosedError, type TimeoutError } from "../../errors/errors.js";
import { JobScope } from "../../locker/hold/job-scope.js";
import { lossOf } from "../../locker/hold/run-under.js";
import { sleep } from "../../locker/time/interruption.js";
import type { NotRun } from "./run-outcome.js";
import { RunTracker } from "./run-tracker.js";
import { claimRun, stoppingOf, type Run } from "./start.js";
import type { RunPolicy, ScheduledRun } from "./run-options.js";
import { formatTime, warnAboutJob } from "./warn.js";

export interface Attempts<T> extends Pick<RunPolicy, "timeoutMs"> {
  readonly job: (run: ScheduledRun) => T | Promise<T>;
}

export type AttemptResult<T> =
  | { readonly hasFailed: false; readonly value: T }
  | { readonly hasFailed: true; readonly error: unknown };

/** The result of this host's last attempt. */
export type RunEnd<T> = AttemptResult<T> & { readonly pending?: PendingRetry };

/** A run has retries left, but the next one couldn't start under the same lease. */
export interface PendingRetry {
  readonly failed: RunTracker;
  /** Set if the job's record forbids the retry. Otherwise this host has lost the lock or the quorum, or is stopping. */
  readonly refusal: NotRun | undefined;
}

interface AttemptOptions {
  readonly willRetry: boolean;
  readonly onFailure?: ((error: unknown) => void) | undefined;
}

const MIN_RETRY_DELAY_MS = 2_000;
const MAX_RETRY_DELAY_MS = 60_000;

/**
 * Attempts a run until it succeeds, has no retries left, or can't go on under this lease. With `hasCaller`, somebody
 * receives the last error, which then needs no warning.
 */
export async function attemptRun<T>(
  run: Run & Attempts<T>,
  first: RunTracker,
  { hasCaller }: { readonly hasCaller: boolean },
): Promise<RunEnd<T>> {
  const { core, key } = first.lease;
  const { scheduledMs } = first.inputs;
  const { maxAttempts } = run;

  for (let tracker = first; ;) {
    const { attempt } = tracker;
    const willRetry = attempt < maxAttempts;
    const onFailure = (error: unknown): void => {
      if (hasCaller && !willRetry) return;
      const which = maxAttempts > 1 ? ` (attempt ${attempt} of ${maxAttempts})` : "";
      const what = `failed in its run scheduled for ${formatTime(scheduledMs)}${which}`;
      warnAboutJob(core, key, { code: "JOB_FAILED", what, error });
    };

    const result = await attemptOnce(run, tracker, { willRetry, onFailure });
    const { hasFailed } = result;
    if (!hasFailed)
      await tracker.succeed(maxAttempts > 1 ? trustedTtlMs(run.lock.ttlMs, core.clockBounds) : 0);
    if (!hasFailed || !willRetry) return result;

    await sleep(
      core.system,
      Math.min(MIN_RETRY_DELAY_MS * 2 ** (attempt - 1), MAX_RETRY_DELAY_MS),
      stoppingOf(run),
    );
    const next = await claimRetry(run, tracker);
    if (!(next instanceof RunTracker)) return { ...result, pending: next };
    tracker = next;
  }
}

/** A retry is another claim on the time of the attempt that failed, even if the job has a period. */
export function retryOf(
  run: Run,
  { inputs, claimedAt }: RunTracker,
  { hasKeptLock }: { readonly hasKeptLock: boolean },
): Run {
  const identity = { kind: "scheduled", atMs: inputs.scheduledMs } as const;
  return { ...run, identity, cause: { kind: "retry", claimedAt, hasKeptLock } };
}

async function claimRetry(run: Run, failed: RunTracker): Promise<RunTracker | PendingRetry> {
  const { core } = run;
  const { lease } = failed;
  const blocked = { failed, refusal: undefined };
  if (lossOf(lease) !== undefined) return blocked;
  const slot = await core.jobQueue.enter("holder", stoppingOf(run));
  if (slot === undefined) return blocked;

  try {
    const retry = retryOf(run, failed, { hasKeptLock: true });
    const next = await claimRun(retry, lease, { slot, wait: core.waits.start(run.lock) });
    if (next instanceof RunTracker) return next;
    return next.reason === "no-quorum" || next.reason === "lock-lost" ? blocked : { failed, refusal: next };
  } catch (error) {
    if (error instanceof AbortedError || error instanceof ClosedError) return blocked;
    throw error;
  } finally {
    slot.leave();
  }
}

/** `jobFailed` has announced a retry, so a host that gives it up must say so, unless it knows that another has taken over. */
export function warnIfNotRetried(run: Run, { failed }: PendingRetry, reason: string): void {
  const { core, name, hooks, maxAttempts } = run;
  const { scheduledMs } = failed.inputs;
  const record = hooks.known();
  if (attemptsStarted(runFor(record, scheduledMs)) > failed.attempt || hasSucceeded(record, scheduledMs))
    return;

  const why = stoppingOf(run).interrupted() ? "it is being stopped here" : reason;
  const what =
    `was not retried on this host after attempt ${failed.attempt} of ${maxAttempts} of its run scheduled for ` +
    `${formatTime(scheduledMs)}: ${why}`;
  warnAboutJob(core, name, { code: "JOB_NOT_RETRIED", what });
}

/** A manual run has one attempt, because somebody is waiting for its result. Settles as the job does. */
export async function attemptManually<T>(attempts: Attempts<T>, tracker: RunTracker): Promise<T> {
  const result = await attemptOnce(attempts, tracker, { willRetry: false });
  if (result.hasFailed) throw result.error;
  await tracker.succeed(0);
  return result.value;
}

/**
 * Calls the job once, records a failure, and resolves when the job returns. An attempt that exceeds the timeout has
 * failed, even if it then returns normally.
 */
async function attemptOnce<T>(
  { job, timeoutMs }: Attempts<T>,
  tracker: RunTracker,
  { willRetry, onFailure }: AttemptOptions,
): Promise<AttemptResult<T>> {
  const { lease, attempt } = tracker;
  const { scheduledMs, previousMs } = tracker.inputs;

  // The timeout is recorded at once. A job that hangs and ignores its signal would otherwise show as running forever.
  let hasTimedOut = false;
  const onTimeout = (error: TimeoutError): void => {
    hasTimedOut = true;
    onFailure?.(error);
    void tracker.fail(error, { willRetry, isStillRunning: true });
  };

  const previousRunAt = previousMs === undefined ? undefined : new Date(previousMs);
  const result = await resultOf(() =>
    new JobScope(lease, { key: lease.key, timeoutMs, onTimeout }).run((own) =>
      job({ scheduledAt: new Date(scheduledMs), previousRunAt, attempt, lease: own, signal: own.signal }),
    ),
  );

  if (hasTimedOut) await tracker.endAfterTimeout();
  else if (result.hasFailed) {
    onFailure?.(result.error);
    await tracker.fail(result.error, { willRetry });
  }
  return result;
}

async function resultOf<T>(call: () => T | Promise<T>): Promise<AttemptResult<T>> {
  try {
    return { hasFailed: false, value: await call() };
  } catch (error) {
    return { hasFailed: true, error };
  }
}
