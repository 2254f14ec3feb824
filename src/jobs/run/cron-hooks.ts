/**
 * Stores the schedule of a job that an external scheduler such as cron starts, so that a missing run is
 * noticed.
 */
import type { LockerCore } from "../../core/locker/core.js";
import type { JobRecord } from "../rules/job-record.js";
import { ownLabelOf } from "../../core/protocol/owner.js";
import type { CronSchedule } from "./cron.js";
import type { RunHooks } from "./run-tracker.js";
import { countMissed, hasSchedule, otherScheduleText, withNextRun, withSchedule } from "./stored-schedule.js";
import { missedText, warnAboutJob } from "./warn.js";

export function cronHooks(
  core: LockerCore,
  name: string,
  { times, scheduledAt }: { readonly times: CronSchedule; readonly scheduledAt: Date },
): Pick<RunHooks, "amend" | "countMissed"> {
  const scheduledMs = scheduledAt.getTime();
  const label = ownLabelOf(core.resolved.ownerSuffix);

  let firstTombstone: number | undefined;

  const amend = (record: JobRecord): JobRecord => {
    // A job that is forgotten during this call would otherwise come back, and soon be overdue.
    const tombstone = record.tombstone?.revision ?? 0;
    firstTombstone ??= tombstone;
    if (tombstone > firstTombstone) return record;

    const nowMs = Math.max(core.clockWatch.timeOfDayMs(), scheduledMs);
    if (record.schedule !== undefined && !hasSchedule(record, times, nowMs)) {
      const what = otherScheduleText(record.schedule, times);
      warnAboutJob(core, name, { code: "SUSPICIOUS_CONFIG", what });
    }
    const stored = { sinceMs: scheduledMs - 1, nowMs, label };
    return withNextRun(withSchedule(record, times, stored), times, nowMs);
  };

  const reportMissed = (record: JobRecord): number => {
    const missed = countMissed(record, times, scheduledMs);
    if (missed > 0) warnAboutJob(core, name, { code: "JOB_SKIPPED", what: missedText(missed, scheduledMs) });
    return missed;
  };

  return { amend, countMissed: reportMissed };
}
