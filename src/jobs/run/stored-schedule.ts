/**
 * Keeps the schedule in a job record current, so that `jobs` and the alerts know when the next run is
 * expected.
 */
import { formatValue } from "../../core/errors/errors.js";
import { mergeJobs, nextRevision, type JobRecord, type StoredSchedule } from "../rules/job-record.js";
import { storedLabel } from "../rules/job-limits.js";
import type { CronSchedule, CronText } from "./cron.js";

/** Counting further would take seconds for a frequent job that has been stopped for months. */
const MAX_MISSED = 1_000;

export function hasSchedule({ schedule }: JobRecord, times: CronSchedule, nowMs: number): boolean {
  return schedule !== undefined && times.isEquivalent(schedule, nowMs);
}

/** Makes `times` the job's schedule for the times after `sinceMs`, unless it is the schedule already. */
export function withSchedule(
  record: JobRecord,
  times: CronSchedule,
  { sinceMs, nowMs, label }: Pick<StoredSchedule, "sinceMs" | "label"> & { readonly nowMs: number },
): JobRecord {
  const { cron, timeZone } = times;
  const stored = record.schedule;
  // A start in the future was stored by a host with a wrong clock, and would hide that the job is overdue.
  const isContinued = stored !== undefined && stored.sinceMs <= nowMs && times.isEquivalent(stored, nowMs);
  if (isContinued && stored.cron === cron && stored.timeZone === timeZone) return record;

  const schedule = {
    cron,
    timeZone,
    sinceMs: isContinued ? stored.sinceMs : sinceMs,
    nextMs: 0,
    label: storedLabel(label),
    revision: nextRevision(record, nowMs * 1000),
  };
  return withNextRun(mergeJobs(record, { schedule }), times, nowMs);
}

/** Advances the next run past all times that were claimed or skipped. Leaves another schedule alone. */
export function withNextRun(record: JobRecord, times: CronSchedule, nowMs: number): JobRecord {
  const { schedule, runs } = record;
  if (schedule === undefined || !times.isEquivalent(schedule, nowMs)) return record;

  const recordedMs = runs.map(({ scheduledMs = 0 }) => scheduledMs);
  const nextMs = times.next(Math.max(accountedUntilMs(record), ...recordedMs));
  return mergeJobs(record, { schedule: { ...schedule, nextMs } });
}

/** The number of scheduled times before `scheduledMs` that no host has claimed. */
export function countMissed(record: JobRecord, times: CronSchedule, scheduledMs: number): number {
  if (!hasSchedule(record, times, scheduledMs)) return 0;
  return times.countBetween(accountedUntilMs(record), scheduledMs, MAX_MISSED);
}

/** The warning for a host whose schedule is not the stored one. */
export function otherScheduleText(stored: CronText & { readonly label: string }, own: CronText): string {
  const textOf = ({ cron, timeZone }: CronText): string => `${formatValue(cron)} (${timeZone})`;
  return (
    `has a different schedule on ${stored.label}: ${textOf(stored)} there, and ${textOf(own)} here. ` +
    "It runs on both schedules until you deploy the same one to all hosts"
  );
}

/** No scheduled time up to this one can have been missed. */
function accountedUntilMs({ claim, schedule }: JobRecord): number {
  return Math.max(claim?.scheduledMs ?? 0, schedule?.sinceMs ?? 0);
}
