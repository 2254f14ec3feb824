/** The dashboard's buttons: what they offer, what they do, and the notices that report their results. */
import type { Locker } from "../api/locker.js";
import { QuorumLockError, RunRequestError } from "../errors/errors.js";
import type { RunReport } from "../locker/report/job.js";
import { explain } from "../cli/explain.js";
import { explainedByOutage } from "../cli/quorum-warning.js";
import { requester } from "../cli/requester.js";
import { RequestError } from "../cli/serve/local-request.js";
import { OUTCOMES, resultText, summarizeRun } from "../summary/job-summary.js";
import { keyText, printable, timeText } from "../summary/text.js";
import type { Status } from "../summary/tone.js";

/** What a job's Run button would do. */
export type RunOffer =
  | { readonly kind: "repeat"; readonly scheduledAt: Date }
  | { readonly kind: "manual" }
  | { readonly kind: "unavailable"; readonly why: string };

export interface Notice extends Status {
  readonly job: string;
  readonly at: Date;
}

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

/** How long the result of an action stays on the page. A failure must survive a trip to the coffee machine. */
const SHOW_SUCCESS_MS = 60_000;
const SHOW_FAILURE_MS = 1_800_000;

export class JobActions {
  readonly #locker: Locker;
  readonly #onChange: (job: string) => void;
  readonly #closing = new AbortController();
  readonly #requests = new Map<string, Promise<void>>();
  readonly #requestCounts = new Map<string, number>();
  /** Each job has at most one notice about a run, and one about a pause. */
  readonly #notices = new Map<`${"run" | "pause"}:${string}`, Notice & { readonly untilMs: number }>();

  constructor(locker: Locker, onChange: (job: string) => void) {
    this.#locker = locker;
    this.#onChange = onChange;
  }

  async offerFor(job: string): Promise<RunOffer> {
    try {
      const { scheduledAt } = await this.#locker.admin.planRun(job);
      return scheduledAt === "now" ? { kind: "manual" } : { kind: "repeat", scheduledAt };
    } catch (error) {
      if (!(error instanceof QuorumLockError)) throw error;
      return { kind: "unavailable", why: this.#failure(error).text };
    }
  }

  isRequesting(job: string): boolean {
    return this.#requests.has(job);
  }

  /**
   * The parameters of a Run form. They name the run that its button describes, so a page that is out of date can't
   * start a different one. They also count this job's requests, which makes each form good for one request.
   */
  runParameters(job: string, offer: RunOffer): Readonly<Record<string, string>> {
    const scheduledAt = offer.kind === "repeat" ? offer.scheduledAt.toISOString() : "now";
    return { scheduledAt, count: String(this.#requestCounts.get(job) ?? 0) };
  }

  /** Returns at once, because the job may take hours. Throws a `RequestError` for a form that we didn't render. */
  run(job: string, parameters: URLSearchParams): void {
    const time = parameters.get("scheduledAt") ?? "";
    const scheduledAt = time === "now" ? time : new Date(time);
    if (!parameters.has("count") || (scheduledAt !== "now" && Number.isNaN(scheduledAt.getTime()))) {
      throw new RequestError(400, "the form is incomplete; reload the page");
    }

    // A double click, a resubmitted form or a second tab. The page that follows shows how the first request went.
    const count = this.#requestCounts.get(job) ?? 0;
    if (this.isRequesting(job)) return;
    if (parameters.get("count") !== String(count)) return this.#showIgnored(job);

    this.#requestCounts.set(job, count + 1);
    this.#requests.set(job, this.#request(job, scheduledAt));
  }

  pause(job: string, form: URLSearchParams): Promise<void> {
    const forMs = form.get("forMs") ? Number(form.get("forMs")) : undefined;
    const reason = form.get("reason")?.trim() || undefined;
    return this.#change(job, "paused; a run in progress continues", () =>
      this.#locker.admin.pauseJob(job, { forMs, reason, pausedBy: requester() }),
    );
  }

  resume(job: string): Promise<void> {
    return this.#change(job, "resumed; it runs again at its next scheduled time", () =>
      this.#locker.admin.resumeJob(job),
    );
  }

  /** The newest first. */
  notices(): readonly Notice[] {
    for (const [id, { untilMs }] of this.#notices) if (performance.now() > untilMs) this.#notices.delete(id);
    return [...this.#notices.values()].toReversed();
  }

  /** Cancels the requests that no host has taken yet. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all(this.#requests.values());
  }

  /** Never rejects. */
  async #request(job: string, scheduledAt: Date | "now"): Promise<void> {
    const what = scheduledAt === "now" ? "a manual run" : `the rerun of ${timeText(scheduledAt)}`;
    const show = (status: Status): void => this.#show(`run:${job}`, job, status);
    const onStart = ({ label }: RunReport): void =>
      show({ text: `${what} is running on ${keyText(label)}`, tone: "active" });

    show({ text: `waiting for a host to start ${what}`, tone: "active" });
    try {
      const requestedBy = `${requester()} (dashboard)`;
      const run = await this.#locker.admin.requestRun(job, {
        scheduledAt,
        requestedBy,
        signal: this.#closing.signal,
        onStart,
      });
      const { host, took } = summarizeRun(run);
      const caveat = run.reason === undefined ? "" : `; ${printable(run.reason)}`;
      const result = run.outcome === "succeeded" ? `succeeded in ${took}${caveat}` : resultText(run);
      show({ text: `${what} on ${host} ${result}`, tone: OUTCOMES[run.outcome].tone });
    } catch (error) {
      show(this.#failure(error));
    }
    this.#requests.delete(job);
  }

  async #change(job: string, done: string, change: () => Promise<object | undefined>): Promise<void> {
    const status = await change().then(
      (exists): Status =>
        exists ? { text: done, tone: "good" } : { text: "there is no such job", tone: "bad" },
      (error: unknown): Status => ({
        text: `the change may have failed: ${this.#failure(error).text}`,
        tone: "bad",
      }),
    );
    this.#show(`pause:${job}`, job, status);
  }

  /** The first request's result is the better answer, if it is still shown. */
  #showIgnored(job: string): void {
    if (this.#notices.has(`run:${job}`)) return;
    const text = "nothing was started, because this button had already been used; check the recent runs";
    this.#show(`run:${job}`, job, { text, tone: "doubtful" });
  }

  #show(id: `${"run" | "pause"}:${string}`, job: string, status: Status): void {
    const forMs =
      status.tone === "active" ? Infinity : status.tone === "good" ? SHOW_SUCCESS_MS : SHOW_FAILURE_MS;
    // Deleting it first moves it to the end.
    this.#notices.delete(id);
    this.#notices.set(id, { ...status, job, at: new Date(), untilMs: performance.now() + forMs });
    this.#onChange(job);
  }

  #failure(error: unknown): Status {
    if (error instanceof RunRequestError && error.reason === "already-succeeded") {
      return {
        text: "nothing was started, because that run has succeeded in the meantime",
        tone: "doubtful",
      };
    }
    return { text: printable(explain(explainedByOutage(this.#locker, error)).line), tone: "bad" };
  }
}
