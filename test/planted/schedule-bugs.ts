/** One bug for each rule of scheduled jobs. `nightly/schedule-rules.test.ts` must find them all. */
import type { Edit } from "./edit.js";

const PRECHECK = "src/jobs/rules/start-precheck";
const SCHEDULE = "src/jobs/schedule/schedule";
const START = "src/jobs/run/start";
const RUN_OPTIONS = "src/jobs/run/run-options";
const TRACKER = "src/jobs/run/run-tracker";
const JOB_VIEW = "src/jobs/schedule/job-view";
const JOB_RECORD = "src/jobs/rules/job-record";
const LAST_RUN = "src/jobs/rules/last-run";

export const SCHEDULE_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  "a server that has lost data cannot declare a run due": [
    { file: LAST_RUN, find: "copy.intactForMs >= neededMs", put: "true" },
  ],
  "it takes a quorum to declare a run due": [{ file: LAST_RUN, find: "due >= quorum", put: "due > 0" }],
  "a membership change counts as a data loss": [
    { file: "src/core/protocol/metadata", find: "Math.max(before.since, changedMs)", put: "before.since" },
  ],
  "a corrupt record counts as a data loss": [
    { file: "src/jobs/rules/job-copy", find: "rebuiltMs: Math.ceil(wallMs)", put: "rebuiltMs: undefined" },
  ],
  "the servers are probed just before a scheduled time": [
    { file: "src/jobs/schedule/server-probe", find: "leadMs !== undefined", put: "false" },
  ],
  "an unreachable server may still prove a run due": [
    { file: LAST_RUN, find: "unknown > dispensable ?", put: "true ?" },
  ],
  "a run without retries is skipped if it may have started": [
    { file: RUN_OPTIONS, find: 'retries > 0 ? "run" : defaultIfUnknown', put: '"run"' },
  ],
  "a run with retries starts even if it may have started": [
    { file: RUN_OPTIONS, find: 'retries > 0 ? "run" : defaultIfUnknown', put: '"skip"' },
  ],
  "the lock is checked after the claim": [
    { file: START, find: "const loss = lossOf(lease);", put: "const loss = undefined;" },
  ],
  "a run in the future is reported": [{ file: PRECHECK, find: "claimedMs > latestMs", put: "false" }],
  "a job without history warns if the servers may have lost it": [
    { file: SCHEDULE, find: "!isNew && ", put: "false && " },
  ],
  "a started run is retried after the catch-up window": [
    { file: PRECHECK, find: 'if (hasStarted(record, scheduledMs)) return "start";', put: "" },
    { file: SCHEDULE, find: "maxAttempts === 1 ||", put: "true ||" },
  ],
  "retries are limited across hosts": [{ file: LAST_RUN, find: "attemptsUsed(run) < limit", put: "true" }],
  "a run that returns without its lock has not succeeded": [
    { file: "src/jobs/run/attempts", find: "resultIfHeld(lease, value, { isRetried });", put: "" },
  ],
  "the time of a retry is recorded": [{ file: TRACKER, find: "retryInMs !== undefined &&", put: "false &&" }],
  "a retry waits for its time": [
    { file: "src/jobs/rules/retry", find: "nowMs < retry.retryMs", put: "false" },
  ],
  "the read under the lock is confirmed": [
    { file: START, find: ", confirmWith: unconfirmed.revision", put: "" },
  ],
  "a run keeps the retries with which it began": [
    { file: LAST_RUN, find: "retryTermsOf(record, scheduledMs)?.maxAttempts ?? 1", put: "Infinity" },
  ],
  "a drain asks a run with retries to stop": [
    { file: "src/jobs/run/handover", find: "this.#due.interrupt();", put: "" },
  ],
  "a run that returns for a shutdown has not succeeded": [
    { file: "src/jobs/run/attempts", find: "if (mayHaveStopped()) throw", put: "if (false) throw" },
  ],
  "other hosts watch for a handover": [
    { file: SCHEDULE, find: "if (this.#options.maxAttempts > 1)", put: "if (false)" },
  ],
  "a rollout starts no job": [
    { file: SCHEDULE, find: "if (scheduledMs > startedMs) return true;", put: "return true;" },
  ],
  "a missed time is caught up": [{ file: SCHEDULE, find: "scheduledMs > sinceMs &&", put: "false &&" }],
  "skipped times are reported": [
    { file: SCHEDULE, find: "if (missed > 0)", put: "if (false)" },
    { file: SCHEDULE, find: "if (scheduledMs > this.#nowMs() ||", put: "if (true ||" },
  ],
  "times that no host saw are reported": [{ file: SCHEDULE, find: "if (missed > 0)", put: "if (false)" }],
  "an unfinished run is reported": [
    { file: SCHEDULE, find: 'run?.outcome !== "running" ||', put: "true ||" },
  ],
  "two schedules cause a warning": [
    { file: JOB_VIEW, find: "this.#reportedRevision !== stored.revision", put: "false" },
  ],
  "forgetting a job keeps its claim": [
    { file: JOB_RECORD, find: "isVoid ? undefined : claim", put: "kept(claim)" },
  ],
};

/**
 * These only show after a forced release, which `unit/jobs/run/slow/start.test.ts` tries at every step of a
 * start.
 */
export const FENCE_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  "an attempt gives way to a higher fence": [
    { file: "src/jobs/rules/start-rules", find: "record.fence > revision", put: "false" },
  ],
  "a confirmation only counts with the highest revision": [
    { file: START, find: "revision > confirmWith", put: "false" },
  ],
};
