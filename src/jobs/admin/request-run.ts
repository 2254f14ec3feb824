/** Asks a live host to run a job, and waits for the result. `jobs/rules/run-request.ts` has the rules. */
import { InvalidOptionError, RunRequestError } from "../../errors/errors.js";
import { optionNames, checkInteger, rejectUnknownOptions } from "../../errors/validate.js";
import { INBOX, inboxSlotOf, observeJob, readJob, writeJob, type JobSnapshot } from "../records/job-store.js";
import { checkRunTime } from "../schedule/schedule-options.js";
import { formatTime } from "../run/warn.js";
import { mayBeHeld } from "../../locker/query/holders.js";
import { runReport, type RunReport } from "../records/job-report.js";
import { either, sleep } from "../../locker/time/interruption.js";
import { storedLabel } from "../rules/job-limits.js";
import {
  givenMs,
  isInProgress,
  isJob,
  knownRuns,
  latestStarted,
  mergeJobs,
  nextRevision,
  NO_JOB,
  type JobRecord,
  type RunEntry,
  type RunInputs,
  type RunRequest,
} from "../rules/job-record.js";
import { jobStatus, mayHoldLock } from "../rules/job-status.js";
import { ownLabelOf } from "../../protocol/owner.js";
import type { RunQuery } from "../rules/last-run.js";
import { inputsFor } from "../rules/run-inputs.js";
import {
  announcement,
  hasSucceeded,
  isSameRequest,
  obstacleTo,
  openRequest,
  queryFor,
  unsuccessfulMs,
} from "../rules/run-request.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import { conditionOf, noQuorumText } from "../../locker/query/condition.js";
import type { JobCore } from "../records/job-core.js";
import { checkPerson, learnMembership, noQuorumError, readFromAll } from "./jobs.js";

/** Options for `Admin.requestRun`. */
export interface RequestRunOptions {
  /**
   * The scheduled time of the run to repeat, which must be in the job's history, or "now" for a manual run. Default: the
   * last run if it failed or was skipped, and otherwise "now".
   */
  readonly scheduledAt?: Date | "now" | undefined;
  /** Repeats the run even if it has succeeded. Default false. */
  readonly force?: boolean | undefined;
  /**
   * How long a host may take to start the run, in milliseconds: from 1,000 to one day. After that the request expires,
   * even if this process has died. It doesn't limit how long the run takes. Default 30,000.
   */
  readonly waitMs?: number | undefined;
  /** Who is asking, for the history. Default: the locker's label. */
  readonly requestedBy?: string | undefined;
  /** Cancels the request if no host has taken it yet. A run that has started continues. */
  readonly signal?: AbortSignal | undefined;
  /** Called once a host has taken the request. */
  readonly onStart?: ((run: RunReport) => void) | undefined;
}

/** What `Admin.requestRun` would run. Pass its `scheduledAt` on, to get exactly this run. */
export interface RunPlan {
  /** The scheduled time of the run that would be repeated, or "now" for a manual run. */
  readonly scheduledAt: Date | "now";
  /** The latest run for that time. Undefined for a manual run. */
  readonly repeats: RunReport | undefined;
  /** True if a run for that time has succeeded, so that the request needs `force`. */
  readonly hasSucceeded: boolean;
}

const WAIT_MS = { min: 1_000, default: 30_000, max: 86_400_000 } as const;
const MIN_READ_INTERVAL_MS = 50;
const MAX_READ_INTERVAL_MS = 1_000;
/** How long the backends may be silent during the run, or may fail to show it. */
const MAX_SILENCE_MS = 60_000;
/** A backend that has restarted shows no lock until the holder has restored it. */
const MIN_UNLOCKED_MS = 5_000;

const PLAN_OPTIONS = optionNames<Pick<RequestRunOptions, "scheduledAt">>({ scheduledAt: true });
const OPTIONS = optionNames<RequestRunOptions>({
  scheduledAt: true,
  force: true,
  waitMs: true,
  requestedBy: true,
  signal: true,
  onStart: true,
});

const SEE_HISTORY = "Check its history and its hosts' logs before you ask again";

/** @internal */
export async function planRun(
  core: JobCore,
  name: string,
  options: Pick<RequestRunOptions, "scheduledAt">,
): Promise<RunPlan> {
  rejectUnknownOptions(options, PLAN_OPTIONS, "the options of planRun");
  const wanted = wantedTime(options);
  await learnMembership(core);

  const { record, repeat } = await chooseRun(core, name, wanted);
  if (repeat === undefined) return { scheduledAt: "now", repeats: undefined, hasSucceeded: false };
  const runs = knownRuns(record).filter((run) => givenMs(run) === repeat.scheduledMs);
  return {
    scheduledAt: new Date(repeat.scheduledMs),
    repeats: runReport((latestStarted(runs) ?? runs[0]) as RunEntry),
    hasSucceeded: hasSucceeded(record, repeat.scheduledMs),
  };
}

/** `onStored` is called once the backends have the request. @internal */
export async function requestRun(
  core: JobCore,
  name: string,
  options: RequestRunOptions,
  onStored: () => void,
): Promise<RunReport> {
  checkOptions(options);
  const wanted = wantedTime(options);
  const { force = false, waitMs = WAIT_MS.default, signal, onStart } = options;
  const { requestedBy = ownLabelOf(core.resolved.ownerSuffix) } = options;

  await learnMembership(core);
  let chosen = await chooseRun(core, name, wanted);
  if (await waitForNewBackends(core, name, { waitMs, signal })) chosen = await chooseRun(core, name, wanted);
  if (signal?.aborted === true) throw cancelled(name);

  const { record, repeat } = chosen;
  if (repeat !== undefined && !force && hasSucceeded(record, repeat.scheduledMs))
    throw alreadySucceeded(name, repeat);

  const requestedMs = core.clockWatch.timeOfDayMs();
  const request: RunRequest = {
    requestedMs,
    deadlineMs: requestedMs + waitMs,
    repeat,
    isForced: force,
    isTaken: false,
    isCancelled: false,
    label: storedLabel(requestedBy),
    revision: nextRevision(record, requestedMs * 1000),
  };

  const pending = new PendingRequest(core, name, { request, record, signal });
  await pending.send();
  onStored();
  for (let run = await pending.waitForHost(); ;) {
    onStart?.(runReport(run));
    run = await pending.waitForResult(run);
    if (run.outcome !== "skipped" && run.outcome !== "interrupted") return runReport(run);

    // That host may have reached only a minority of the backends, so another one could still take the request.
    const latest = await pending.cancel();
    if (latest.token === run.token) return runReport(isInProgress(latest) ? run : latest);
    run = latest;
  }
}

function checkOptions(options: RequestRunOptions): void {
  rejectUnknownOptions(options, OPTIONS, "the options of requestRun");
  const { force = false, waitMs = WAIT_MS.default, requestedBy, signal, onStart } = options;
  checkInteger("waitMs", waitMs, WAIT_MS);
  if (typeof force !== "boolean") throw new InvalidOptionError("force", "true or false", force);
  if (requestedBy !== undefined) checkPerson("requestedBy", requestedBy);
  if (signal !== undefined && !(signal instanceof AbortSignal)) {
    throw new InvalidOptionError("signal", "an AbortSignal", signal);
  }
  if (onStart !== undefined && typeof onStart !== "function") {
    throw new InvalidOptionError("onStart", "a function", onStart);
  }
}

function wantedTime({ scheduledAt }: RequestRunOptions): number | "now" | undefined {
  return scheduledAt === undefined || scheduledAt === "now" ? scheduledAt : checkRunTime(scheduledAt);
}

/** Rejects if the job can't take a request now. */
async function chooseRun(
  core: JobCore,
  name: string,
  wanted: number | "now" | undefined,
): Promise<{ readonly record: JobRecord; readonly repeat: RunInputs | undefined }> {
  const observed = await observeJob(core, name, await readFromAll(core, name));
  const nowMs = core.clockWatch.timeOfDayMs();
  const status = jobStatus(observed.record, { isLocked: observed.isLocked, nowMs });
  const { record, lastStarted } = status;

  if (!isJob(record)) throw new RunRequestError(name, "not-found", "does not exist");
  if (record.schedule?.pollMs === undefined) throw notScheduled(name, record);
  if (lastStarted !== undefined && observed.isLocked && mayHoldLock(record)) {
    const since = formatTime(lastStarted.startedMs - (lastStarted.startedMs % 1000));
    throw new RunRequestError(
      name,
      "busy",
      `has been running on ${lastStarted.label} since ${since}; wait until it ends`,
    );
  }
  const other = openRequest(record, nowMs);
  if (other !== undefined) {
    const what = `has a request by ${other.label} that is waiting for a host, for up to ${seconds(other.deadlineMs - nowMs)} more`;
    throw new RunRequestError(name, "busy", what);
  }

  const scheduledMs = wanted === "now" ? undefined : (wanted ?? unsuccessfulMs(status));
  if (scheduledMs === undefined) return { record, repeat: undefined };

  // The last failure is kept for longer than the history, which may have lost the run that repaired it.
  const times = new Set(record.runs.flatMap((run) => givenMs(run) ?? []));
  if (times.has(scheduledMs) || scheduledMs === unsuccessfulMs(status))
    return { record, repeat: inputsFor(record, scheduledMs) };
  const listed = times.size === 0 ? "which is empty" : `which has ${[...times].map(formatTime).join(", ")}`;
  throw new RunRequestError(
    name,
    "not-found",
    `has no run for ${formatTime(scheduledMs)} in its history, ${listed}`,
  );
}

/**
 * Backends that have only just started can't prove that a request made now hasn't been taken, because the clocks of its
 * sender and of a host may differ. Waits the few seconds until they can, and resolves to true if that was necessary.
 */
async function waitForNewBackends(
  core: JobCore,
  name: string,
  { waitMs, signal }: { readonly waitMs: number; readonly signal: AbortSignal | undefined },
): Promise<boolean> {
  const { system, clockWatch, resolved } = core;
  const { clockSkewMs } = resolved.deployment;
  const startedAt = system.now();

  for (let hasWaited = false; ; hasWaited = true) {
    const query = intactSince(clockWatch.timeOfDayMs() - 2 * clockSkewMs);
    const { verdict } = await readJob(core, name, { query, waitFor: "quorum" });
    if (verdict === "due" || signal?.aborted === true) return hasWaited;
    if (verdict === "unanswered") throw noQuorumError(core);
    if (elapsedMs(startedAt, system.now()) > waitMs + 4 * clockSkewMs) {
      throw new RunRequestError(
        name,
        "no-host",
        "was not requested, because the backends keep losing data; run quorum-lock check",
      );
    }
    await sleep(system, MAX_READ_INTERVAL_MS / 4, either(core.closing, signal));
  }
}

/** One request, from its sender's point of view. */
class PendingRequest {
  readonly #core: JobCore;
  readonly #name: string;
  readonly #request: RunRequest;
  readonly #signal: AbortSignal | undefined;
  readonly #sentAt: Instant;
  /** Everything that this process has seen. It may outlive the backends' data. */
  #record: JobRecord;
  #delayMs = MIN_READ_INTERVAL_MS;

  constructor(
    core: JobCore,
    name: string,
    of: {
      readonly request: RunRequest;
      readonly record: JobRecord;
      readonly signal: AbortSignal | undefined;
    },
  ) {
    this.#core = core;
    this.#name = name;
    this.#request = of.request;
    this.#signal = of.signal;
    this.#sentAt = core.system.now();
    this.#record = mergeJobs(of.record, { request: of.request });
  }

  /** Announces the request first, so that there is nothing to take back if that fails. */
  async send(): Promise<void> {
    const record = announcement(inboxSlotOf(this.#name), this.#request);
    const { isWritten } = await writeJob(this.#core, INBOX, { record, claimAgeMs: 0, mustWrite: true });
    if (!isWritten) {
      const { formatError } = await readJob(this.#core, INBOX, { waitFor: "quorum", isReadOnly: true });
      throw formatError ?? noQuorumError(this.#core);
    }
    // A write that failed may still have reached a backend, and hosts spread what they read. So the request is out either way.
    await this.#write(this.#request);
  }

  /** Resolves to the run that has taken the request. */
  async waitForHost(): Promise<RunEntry> {
    const { system, clockWatch } = this.#core;
    const { deadlineMs, requestedMs } = this.#request;
    for (;;) {
      await this.#sleep();
      const { verdict } = await this.#read();
      const run = this.#run();
      if (run !== undefined && run.outcome !== "skipped") return run;

      const isOver =
        run !== undefined ||
        verdict === "unknown" ||
        this.#signal?.aborted === true ||
        elapsedMs(this.#sentAt, system.now()) >= deadlineMs - requestedMs ||
        obstacleTo(this.#request, this.#record, clockWatch.timeOfDayMs()) !== undefined;
      if (isOver) return this.cancel();
    }
  }

  /** Resolves to the run once it has a result, or its host has withdrawn it. */
  async waitForResult(started: RunEntry): Promise<RunEntry> {
    const { system, clockWatch } = this.#core;
    let run = started;
    let heardAt = system.now();
    let lockedAt = heardAt;
    this.#delayMs = MIN_READ_INTERVAL_MS;

    while (isInProgress(run)) {
      if (this.#signal?.aborted === true)
        throw this.#unknown(`has started on ${run.label}, and keeps running there`);
      if (elapsedMs(heardAt, system.now()) > MAX_SILENCE_MS) {
        throw this.#unknown(
          `has started on ${run.label}, but the backends don't show its result. ${SEE_HISTORY}`,
        );
      }

      await this.#sleep();
      const snapshot = await this.#read();
      if (!snapshot.hasQuorum || this.#run() === undefined) continue;
      heardAt = system.now();

      const { record, isLocked } = await observeJob(this.#core, this.#name, snapshot);
      if (isLocked) lockedAt = system.now();
      const mayBeLocked = elapsedMs(lockedAt, system.now()) < MIN_UNLOCKED_MS;
      run =
        this.#run(jobStatus(record, { isLocked: mayBeLocked, nowMs: clockWatch.timeOfDayMs() }).record) ??
        run;
    }
    return run;
  }

  /** Resolves only if a host took the request before the cancellation arrived. */
  async cancel(): Promise<RunEntry> {
    const request = this.#request;
    const obstacle = obstacleTo(request, this.#record, this.#core.clockWatch.timeOfDayMs());
    const isCancelled = await this.#write({ ...request, isCancelled: true });
    const { verdict } = await this.#read();
    const run = this.#run();
    if (run !== undefined && run.outcome !== "skipped") return run;

    if (!isSameRequest(this.#record.request, request)) {
      throw this.#unknown(
        `was forgotten or requested by someone else at the same time, and may have started. ${SEE_HISTORY}`,
      );
    }
    if (run === undefined && this.#record.request?.isTaken === true) {
      throw this.#unknown(
        "was taken by a host, but later runs have pushed it out of the history. Check its hosts' logs",
      );
    }
    // Only a quorum that has lost no data, and shows the cancellation, proves that the run hasn't started and never will.
    if (!isCancelled || verdict !== "due") throw this.#unknown(`${this.#doubt(verdict)}. ${SEE_HISTORY}`);
    if (obstacle === "already-succeeded") throw alreadySucceeded(this.#name, request.repeat as RunInputs);
    if (this.#signal?.aborted === true) throw cancelled(this.#name);
    const why = run === undefined ? await this.#whyNoHost() : `on ${run.label}, ${run.reason}`;
    throw new RunRequestError(this.#name, "no-host", `was not started: ${why}`);
  }

  #doubt(verdict: JobSnapshot["verdict"]): string {
    const cause =
      verdict === "unknown"
        ? "the backends have restarted or changed"
        : `there is ${noQuorumText(this.#core)}`;
    return `may have started, but ${cause}. The request expires at ${formatTime(this.#request.deadlineMs)}`;
  }

  async #whyNoHost(): Promise<string> {
    const waitMs = this.#request.deadlineMs - this.#request.requestedMs;
    const { label = "its host", pollMs = 0 } = this.#record.schedule ?? {};
    if (pollMs === Infinity) {
      return `polling is off on ${label}, so it doesn't see requests. Set QUORUM_LOCK_JOB_POLL_INTERVAL there, or call trigger()`;
    }
    if (pollMs >= waitMs)
      return `${label} only looks for requests every ${seconds(pollMs)}; use a longer --wait`;
    if (await mayBeHeld(this.#core, this.#name)) return "its lock is held; see quorum-lock inspect";
    if (this.#core.endpoints.some((endpoint) => conditionOf(this.#core, endpoint).vote === "quarantined")) {
      return "a backend is quarantined, so no host may have been able to get its lock; run quorum-lock check";
    }
    const last = latestStarted(this.#record.runs);
    const noHost = `no host took the request within ${seconds(waitMs)}`;
    if (last !== undefined && last.endedMs === undefined) {
      return `${noHost}. Either ${last.label} has died, or it is waiting for an interrupted run that is still going there`;
    }
    return `${noHost}. No host that schedules it seems to be alive; the last one to start was ${label}`;
  }

  /** Several hosts may have tried to take the request. Only the last one can have started the job. */
  #run(record = this.#record): RunEntry | undefined {
    const runs = knownRuns(record).filter((run) => isSameRequest(run.request, this.#request));
    return latestStarted(runs) ?? runs[0];
  }

  async #read(): Promise<JobSnapshot> {
    const query = intactSince(this.#request.requestedMs);
    const snapshot = await readJob(this.#core, this.#name, { query, known: this.#record, waitFor: "quorum" });
    this.#record = snapshot.record;
    return snapshot;
  }

  /** Resolves to true if a quorum has the request. */
  async #write(request: RunRequest): Promise<boolean> {
    const update = { record: { ...NO_JOB, request }, claimAgeMs: 0, mustWrite: true };
    const { isWritten, record } = await writeJob(this.#core, this.#name, update);
    this.#record = mergeJobs(this.#record, record);
    return isWritten;
  }

  async #sleep(): Promise<void> {
    await sleep(this.#core.system, this.#delayMs, either(this.#core.closing, this.#signal));
    this.#delayMs = Math.min(1.5 * this.#delayMs, MAX_READ_INTERVAL_MS);
  }

  #unknown(what: string): RunRequestError {
    return new RunRequestError(this.#name, "unknown", what);
  }
}

/** The verdict is "due" if a quorum has lost no data since then, whatever the record says. */
function intactSince(requestedMs: number): RunQuery {
  return queryFor({ requestedMs, revision: Infinity });
}

function cancelled(name: string): RunRequestError {
  return new RunRequestError(name, "cancelled", "was not started: the request was cancelled");
}

function alreadySucceeded(name: string, { scheduledMs }: RunInputs): RunRequestError {
  const what = `has already succeeded for ${formatTime(scheduledMs)}. Repeating that run needs confirmation (force, or --yes)`;
  return new RunRequestError(name, "already-succeeded", what);
}

function notScheduled(name: string, { schedule, runs }: JobRecord): RunRequestError {
  const starter = schedule === undefined ? "an external scheduler" : "cron";
  const host = latestStarted(runs)?.label;
  const key = /^[\w.:/@-]+$/.test(name) ? name : "NAME";
  const what =
    `is started by ${starter}, so no host takes requests for it. On a host that has the job` +
    `${host === undefined ? "" : `, such as ${host}`}, put the job's own command in place of COMMAND, and run: quorum-lock run --key ${key} -- COMMAND`;
  return new RunRequestError(name, "not-scheduled", what);
}

function seconds(ms: number): string {
  return `${Math.ceil(ms / 1000)} s`;
}
