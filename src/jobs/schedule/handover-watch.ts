/**
 * Watches a run with retries that is in progress on another host, so that this host can resume it as soon as
 * it is handed over.
 *
 * The tries to start a blocked run back off to 30 seconds, and end altogether during the run's last attempt.
 * They are too costly to repeat every second, because each competes for the lock. This watch only reads the
 * job's record.
 */
import { createInterruption, sleep, type Interruption } from "../../core/locker/time/interruption.js";
import { readJob } from "../records/job-store.js";
import { latestStarted, retryTermsOf } from "../rules/job-record.js";
import { openHandover } from "../rules/job-status.js";
import type { JobContext } from "../run/start.js";
import type { JobView } from "./job-view.js";

export interface WatchOptions {
  readonly name: string;
  readonly stopped: Interruption;
  /** Called after each read that shows that the attempt has ended. */
  readonly onHandover: () => void;
}

/** Leaves time for the start, which is due within two seconds of the handover. */
const READ_INTERVAL_MS = 1_000;

export class HandoverWatch {
  readonly #context: JobContext;
  readonly #view: JobView;
  readonly #options: WatchOptions;
  #next = createInterruption();
  #isWatching = false;

  constructor(context: JobContext, view: JobView, options: WatchOptions) {
    this.#context = context;
    this.#view = view;
    this.#options = options;
  }

  /** Interrupts at the next read that shows that the attempt has ended. */
  get next(): Interruption {
    return this.#next;
  }

  /**
   * Call this whenever the view may have changed. Resolves when there is nothing left to watch. Rejects with
   * `CLOSED`.
   */
  async watch(): Promise<void> {
    if (this.#isWatching) return;
    this.#isWatching = true;
    try {
      while (this.#isRunningElsewhere() || this.#isHandedOver()) {
        if ((await this.#readSoon()) === "stopped") return;
        // After a failure too. This host must be awake for the retry, or it would miss the handover of that
        // attempt.
        if (!this.#isRunningElsewhere()) this.#announce();
      }
    } finally {
      this.#isWatching = false;
    }
  }

  async #readSoon(): Promise<"read" | "stopped"> {
    const { core } = this.#context;
    const { name, stopped } = this.#options;
    await sleep(core.system, READ_INTERVAL_MS, stopped);
    const slot = await core.jobQueue.enter("background", stopped);
    if (slot === undefined) return "stopped";

    const { record } = await readJob(core, name, { waitFor: "quorum", isReadOnly: true }).finally(() =>
      slot.leave(),
    );
    this.#view.learn(record);
    return "read";
  }

  #announce(): void {
    const current = this.#next;
    this.#next = createInterruption();
    current.interrupt();
    this.#options.onHandover();
  }

  #isRunningElsewhere(): boolean {
    const { record } = this.#view;
    const scheduledMs = latestStarted(record.runs)?.scheduledMs;
    if (scheduledMs === undefined || retryTermsOf(record, scheduledMs) === undefined) return false;
    return this.#view.report().state === "running" && !this.#context.locks.isRunningHere(this.#options.name);
  }

  #isHandedOver(): boolean {
    const { record } = this.#view;
    return openHandover(record, this.#context.core.clockWatch.timeOfDayMs()) !== undefined;
  }
}
