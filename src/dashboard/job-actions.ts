/**
 * The dashboard's buttons: what they offer, and what they do. Nothing is kept in this process, because a load balancer
 * may send the page, its form and the next page to three different instances.
 */
import { readFromAll } from "../jobs/admin/jobs.js";
import type { Locker } from "../api/locker.js";
import { QuorumLocker } from "../api/quorum-locker.js";
import { LockHeldError, QuorumLockError, RunRequestError } from "../errors/errors.js";
import { printable } from "../summary/text.js";
import { sha256 } from "./access.js";
import { failureText } from "./failure-text.js";
import { RequestError } from "./http.js";

/** What a job's Run button would do. `after` is the revision of the job's latest run request. */
export type RunOffer =
  | { readonly kind: "repeat"; readonly scheduledAt: Date; readonly after: number }
  | { readonly kind: "manual"; readonly after: number }
  | { readonly kind: "unavailable"; readonly why: string };

export interface Change {
  readonly locker: Locker;
  readonly job: string;
  readonly userName: string;
  /** Cancels a run request that no host has taken yet. */
  readonly signal: AbortSignal | undefined;
}

export type ChangeOutcome = { readonly kind: "done" } | { readonly kind: "failed"; readonly why: string };

const HOUR_MS = 3_600_000;
/** The value of the form's field `forMs`, and its label. */
export const PAUSE_DURATIONS: readonly (readonly [string, string])[] = [
  ["", "until resumed"],
  [String(HOUR_MS), "for 1 hour"],
  [String(4 * HOUR_MS), "for 4 hours"],
  [String(12 * HOUR_MS), "for 12 hours"],
  [String(24 * HOUR_MS), "for 1 day"],
  [String(7 * 24 * HOUR_MS), "for 7 days"],
];

const DONE: ChangeOutcome = { kind: "done" };
const ALREADY_REQUESTED = failed(
  "This click started nothing, because a run has been requested since the page was loaded. Check the recent runs.",
);

const RUN_LOCK_PREFIX = "quorum-lock:request-run:";
const RUN_LOCK_WAIT_MS = 2_000;
/** Covers two of a host's default polls, and ends before the 30 seconds after which many proxies give up. */
const HOST_WAIT_MS = 25_000;

export async function offerFor(locker: Locker, job: string): Promise<RunOffer> {
  try {
    // In this order, a request that arrives in between invalidates the offer.
    const after = await latestRequest(locker, job);
    const { scheduledAt } = await locker.admin.planRun(job);
    return scheduledAt === "now" ? { kind: "manual", after } : { kind: "repeat", scheduledAt, after };
  } catch (error) {
    if (!(error instanceof QuorumLockError)) throw error;
    return { kind: "unavailable", why: printable(failureText(locker, error)) };
  }
}

/**
 * The parameters of a Run form. They name the run that its button describes, so a page that is out of date can't
 * start a different one. They also name the job's latest request, which makes each form good for one request.
 */
export function runParameters(offer: RunOffer): Readonly<Record<string, string>> {
  if (offer.kind === "unavailable") return {};
  const scheduledAt = offer.kind === "repeat" ? offer.scheduledAt.toISOString() : "now";
  return { scheduledAt, after: String(offer.after) };
}

/** Resolves once a host has started the run. Rejects with a `RequestError` for a form that we didn't render. */
export async function run(change: Change, parameters: URLSearchParams): Promise<ChangeOutcome> {
  const { locker, job } = change;
  const time = parameters.get("scheduledAt") ?? "";
  const scheduledAt = time === "now" ? time : new Date(time);
  const after = Number.parseInt(parameters.get("after") ?? "");
  if (Number.isNaN(after) || (scheduledAt !== "now" && Number.isNaN(scheduledAt.getTime()))) {
    throw new RequestError(400, "the form is incomplete; reload the page");
  }

  // A double click may reach instances A and B. Without the lock, both would find the form unused, and if A's run
  // ended before B stored its request, the job would run twice.
  const key = RUN_LOCK_PREFIX + sha256(job).toString("hex", 0, 8);
  try {
    return await locker.withLock(key, { waitMs: RUN_LOCK_WAIT_MS }, async () => {
      if ((await latestRequest(locker, job)) > after) return ALREADY_REQUESTED;
      await startRun(change, scheduledAt);
      return DONE;
    });
  } catch (error) {
    if (error instanceof LockHeldError) return ALREADY_REQUESTED;
    if (error instanceof RunRequestError && error.reason === "already-succeeded") {
      return failed("Nothing was started, because that run has succeeded in the meantime.");
    }
    return failed(failureText(locker, error));
  }
}

export function pause({ locker, job, userName }: Change, form: URLSearchParams): Promise<ChangeOutcome> {
  const forMs = form.get("forMs") ? Number(form.get("forMs")) : undefined;
  const reason = form.get("reason")?.trim() || undefined;
  return outcomeOf(locker, locker.admin.pauseJob(job, { forMs, reason, pausedBy: userName }));
}

export function resume({ locker, job }: Change): Promise<ChangeOutcome> {
  return outcomeOf(locker, locker.admin.resumeJob(job));
}

/** Doesn't wait for the result, which could mean hours of polling for a page that has long been closed. */
async function startRun({ locker, job, userName, signal }: Change, scheduledAt: Date | "now"): Promise<void> {
  const waiting = new AbortController();
  const stopWaiting = (): void => waiting.abort();
  if (signal?.aborted === true) stopWaiting();
  signal?.addEventListener("abort", stopWaiting);

  let hasStarted = false;
  try {
    await locker.admin.requestRun(job, {
      scheduledAt,
      requestedBy: userName,
      waitMs: HOST_WAIT_MS,
      signal: waiting.signal,
      onStart() {
        hasStarted = true;
        stopWaiting();
      },
    });
  } catch (error) {
    // After the start, the error only says that we have stopped waiting. The job's page shows how the run goes.
    if (!hasStarted) throw error;
  } finally {
    signal?.removeEventListener("abort", stopWaiting);
  }
}

/** Resolves to the request's revision, or to 0 if no run has ever been requested. */
async function latestRequest(locker: Locker, job: string): Promise<number> {
  const { record } = await readFromAll(QuorumLocker.jobContextOf(locker).core, job);
  return record.request?.revision ?? 0;
}

function outcomeOf(locker: Locker, changed: Promise<object | undefined>): Promise<ChangeOutcome> {
  return changed.then(
    (job) => (job === undefined ? failed("There is no such job.") : DONE),
    (error: unknown) => failed(`The change may have failed: ${failureText(locker, error)}`),
  );
}

function failed(why: string): ChangeOutcome {
  return { kind: "failed", why };
}
