/** Takes operators' requests to run one scheduled job; see `jobs/rules/run-request.ts`. */
import { sleep } from "../../locker/time/interruption.js";
import type { RunRequest } from "../rules/job-record.js";
import { isSameRequest, openRequest, queryFor } from "../rules/run-request.js";
import { attemptManually, warnOfFailure, type Attempts } from "../run/attempts.js";
import type { Slot } from "../records/job-queue.js";
import type { JobView } from "./job-view.js";
import type { LocalRuns } from "./local-runs.js";
import type { NotRun } from "../run/run-outcome.js";
import { RunTracker } from "../run/run-tracker.js";
import { stoppingOf, tryStart, type Run } from "../run/start.js";
import { warnAboutJob } from "../run/warn.js";

/** What is the same for every request. */
type Job = Omit<Run, "cause" | "identity" | "maxAttempts" | "retryDelayMs" | "ifUnknown"> & Attempts<unknown>;

const RETRY_DELAY_MS = 1_000;

export class RequestedRuns {
  readonly #job: Job;
  readonly #view: JobView;
  readonly #localRuns: LocalRuns;
  /** The revisions of the requests that this host is trying to take, or is running. */
  readonly #pursued = new Set<number>();

  constructor(job: Job, view: JobView, localRuns: LocalRuns) {
    this.#job = job;
    this.#view = view;
    this.#localRuns = localRuns;
  }

  /** Tries to take the open request until some host has, or it has expired. */
  async pursue(): Promise<void> {
    const { core } = this.#job;
    const open = (): RunRequest | undefined => openRequest(this.#view.record, core.clockWatch.timeOfDayMs());
    const request = open();
    if (request === undefined || this.#pursued.has(request.revision)) return;

    const run: Run = {
      ...this.#job,
      ...queryFor(request),
      cause: { kind: "requested", request },
      retryDelayMs: undefined,
      ifUnknown: "skip",
    };
    this.#pursued.add(request.revision);
    try {
      while (isSameRequest(open(), request)) {
        const slot = await core.jobQueue.enter("start", stoppingOf(run));
        if (slot === undefined) return;
        if ((await this.#localRuns.track(() => this.#tryOnce(run, request, slot))) === "settled") return;
        await sleep(core.system, RETRY_DELAY_MS, stoppingOf(run));
      }
    } finally {
      this.#pursued.delete(request.revision);
    }
  }

  /** Resolves when the run has ended, if it starts here. */
  async #tryOnce(run: Run, request: RunRequest, slot: Slot): Promise<"settled" | "blocked"> {
    let started: RunTracker | NotRun | undefined;
    try {
      const { verdict } = await this.#view.sync(run);
      // The servers have lost data. The operator's command sees that too, and explains it.
      if (verdict === "unknown") return "settled";
      if (verdict === "due") started = await tryStart(run, slot);
    } catch (error) {
      const what = `could not start the run that ${request.label} requested`;
      if (!stoppingOf(run).interrupted())
        warnAboutJob(run.core, run.name, { code: "JOB_SKIPPED", what, error });
      return "settled";
    } finally {
      slot.leave();
    }
    if (!(started instanceof RunTracker)) return "blocked";

    await this.#run(started, request);
    return "settled";
  }

  async #run(tracker: RunTracker, { label }: RunRequest): Promise<void> {
    const { locks } = this.#job;
    const { lease } = tracker;
    try {
      await locks.releaseAfter(lease, () => attemptManually(this.#job, tracker));
    } catch (error) {
      warnOfFailure(this.#job, `the run that ${label} requested`, error);
    } finally {
      this.#view.onLocalRunEnded(lease.token);
    }
  }
}
