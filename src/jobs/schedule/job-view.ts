/**
 * What one host knows about the record of a job that it schedules. It feeds the metrics, and it restores the
 * record after the servers have lost it.
 */
import { jobReport, type JobObservation, type JobReport } from "../records/job-report.js";
import { latestStarted, mergeJobs, NO_JOB, withSkip, type JobRecord } from "../rules/job-record.js";
import { storedLabel, storedReason } from "../rules/job-limits.js";
import { nextRunMs, OVERDUE_MS } from "../rules/job-status.js";
import type { RunQuery } from "../rules/last-run.js";
import { ownLabelOf } from "../../core/protocol/owner.js";
import { elapsedMs, type Instant } from "../../core/protocol/time.js";
import type { CronSchedule } from "../run/cron.js";
import { observeJob, readJob, writeBack, type JobSnapshot } from "../records/job-store.js";
import type { ResolvedSchedule } from "./schedule-options.js";
import { hasSchedule, otherScheduleText, withNextRun, withSchedule } from "../run/stored-schedule.js";
import { warnAboutJob } from "../run/warn.js";
import type { JobCore } from "../records/job-core.js";

/** For this long after a rollout has stored a new schedule, the hosts with the old one leave it in place. */
const ROLLOUT_GRACE_MS = 1_800_000;

export class JobView {
  /** When the servers last had everything that this host knows. Undefined if they may not. */
  syncedAt: Instant | undefined;
  readonly #core: JobCore;
  readonly #name: string;
  readonly #times: CronSchedule;
  readonly #label: string;
  readonly #startedAt: Instant;
  #observed: JobObservation = { record: NO_JOB, isLocked: false, corruption: undefined };
  #hasStoredSchedule = false;
  /** The revision of the last conflicting schedule that was reported. */
  #reportedRevision: number | undefined;

  constructor(core: JobCore, name: string, { times, lock }: ResolvedSchedule) {
    this.#core = core;
    this.#name = name;
    this.#times = times;
    this.#label = storedLabel(ownLabelOf(lock.ownerSuffix));
    this.#startedAt = core.system.now();
  }

  get record(): JobRecord {
    return this.#observed.record;
  }

  /**
   * When this host began to schedule the job. Computed each time, because the clock may have been wrong back
   * then.
   */
  get startedMs(): number {
    return Math.round(this.#nowMs() - elapsedMs(this.#startedAt, this.#core.system.now()));
  }

  report(): JobReport {
    return jobReport(this.#name, this.#observed, this.#nowMs());
  }

  /** Merges a newer state of the record. A run that has not been seen before is assumed to hold its lock. */
  learn(update: JobRecord): void {
    const record = mergeJobs(this.record, update);
    const isNewRun = latestStarted(record.runs)?.revision !== latestStarted(this.record.runs)?.revision;
    this.#observed = { ...this.#observed, record, isLocked: isNewRun || this.#observed.isLocked };
  }

  /** Called when the run of this host has released its lock. */
  onLocalRunEnded(token: number): void {
    if (latestStarted(this.record.runs)?.token !== token) return;
    this.#observed = { ...this.#observed, isLocked: false };
  }

  /**
   * Reads the record, stores this host's schedule if that is needed, and repairs stale copies. `query` is the
   * run that is due, if any. The caller has a slot in the job queue.
   */
  async sync(query?: RunQuery): Promise<JobSnapshot> {
    const snapshot = await readJob(this.#core, this.#name, {
      known: this.record,
      query,
      waitFor: "history",
    });
    this.learn(snapshot.record);
    this.syncedAt = undefined;
    if (!snapshot.hasQuorum) return snapshot;

    const dueMs = query?.identity.kind === "scheduled" ? query.identity.atMs : undefined;
    this.learn(this.withNextRun(this.#withOwnSchedule(this.record, dueMs)));
    this.#hasStoredSchedule = true;

    const { isWritten, record } = await writeBack(this.#core, this.#name, {
      snapshot,
      record: this.record,
      mustWrite: false,
    });
    this.learn(record);
    this.#observed = { ...this.#observed, corruption: isWritten ? undefined : snapshot.corruption };
    if (isWritten) this.syncedAt = snapshot.readAt;
    return snapshot;
  }

  /** As `sync`, and also finds out whether the run that started last is still alive. */
  async syncAndObserve(): Promise<JobSnapshot> {
    const snapshot = await this.sync();
    if (!snapshot.hasQuorum) return snapshot;

    const { record, isLocked } = await observeJob(this.#core, this.#name, snapshot);
    const observedRevision = latestStarted(record.runs)?.revision;
    this.learn(record);
    if (observedRevision === latestStarted(this.record.runs)?.revision) {
      this.#observed = { ...this.#observed, isLocked };
    }
    return snapshot;
  }

  withNextRun(record: JobRecord): JobRecord {
    return withNextRun(record, this.#times, this.#nowMs());
  }

  /** Adds a skipped time to the history. The next `sync` writes it to the servers. */
  addSkip(scheduledMs: number, reason: string): void {
    const skip = { scheduledMs, reason: storedReason(reason), label: this.#label };
    this.syncedAt = undefined;
    this.learn(withSkip(this.record, skip, this.#nowMs()));
  }

  /**
   * The host that started last has the newest code, so it stores its schedule. The others warn, and defer to
   * it.
   */
  #withOwnSchedule(record: JobRecord, dueMs: number | undefined): JobRecord {
    const nowMs = this.#nowMs();
    const stored = record.schedule;
    const takeOver = (sinceMs: number): JobRecord =>
      withSchedule(record, this.#times, { sinceMs, nowMs, label: this.#label });

    if (stored === undefined || !this.#hasStoredSchedule) return takeOver(this.startedMs);
    if (hasSchedule(record, this.#times, nowMs)) {
      const isFromWrongClock = stored.sinceMs - nowMs > OVERDUE_MS;
      return isFromWrongClock ? takeOver(this.startedMs) : record;
    }

    // The rollout may have been aborted, in which case no host will ever run the stored schedule.
    const isAbandoned = nowMs - nextRunMs(record) > OVERDUE_MS;
    const isRunDue = dueMs !== undefined && dueMs > this.startedMs;
    if (!isAbandoned && !isRunDue) return record;

    if (this.#reportedRevision !== stored.revision) {
      warnAboutJob(this.#core, this.#name, {
        code: "SUSPICIOUS_CONFIG",
        what: otherScheduleText(stored, this.#times),
      });
      this.#reportedRevision = stored.revision;
    }
    const isRolloutOver = isAbandoned || Math.abs(nowMs - stored.sinceMs) > ROLLOUT_GRACE_MS;
    return isRolloutOver ? takeOver((dueMs ?? nowMs) - 1) : record;
  }

  #nowMs(): number {
    return this.#core.clockWatch.timeOfDayMs();
  }
}
