/**
 * A host that runs one job on a schedule, as all other hosts do: `runOnce` decides which of them starts it.
 */
import { QuorumLockError, type Locker } from "../../src/index.js";
import type { HeldLease } from "../../src/core/locker/hold/held-lease.js";
import { createJobs } from "../../src/jobs/index.js";
import type { Surroundings } from "./client.js";
import type { RunRecord } from "./history.js";
import type { Dice } from "./kernel.js";
import { START_MS, type SimProcess } from "./process.js";

/** A job and its schedule; the options of `runOnce`. */
export interface Job {
  readonly everyMs: number;
  /** Every run has a scheduled time; else only the period is known. */
  readonly isScheduled: boolean;
  /** Only for runs whose host dies. The worlds of `schedule-world.ts` cover the retries after a failure. */
  readonly retries: number;
  readonly ifUnknown: "run" | "skip";
}

/**
 * The fraction of calls that are late, by zero or one period plus the part of the next in which faults occur.
 */
const LATE = 0.2;
/** The fraction of calls after which the host asks for the same time again. */
const AGAIN = 0.2;
const MAX_JOB_MS = 15;
const BREAKS = 0.1;
const BROKEN = new Error("the job broke");

interface Place {
  readonly process: SimProcess;
  readonly dice: Dice;
  readonly job: Job;
  readonly key: string;
  readonly locker: () => Locker;
  readonly isClosed: () => boolean;
}

/** Calls `runOnce` for one scheduled time after the other, until the world is over. */
export function createScheduler(surroundings: Surroundings, place: Place): () => Promise<void> {
  const { kernel, recorder, plan, profile, runs, isOver } = surroundings;
  const { process, dice, job, key } = place;
  const isCalm = profile.calm === true;

  function sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      process.system.startTimer("work", ms, resolve);
    });
  }

  async function work(run: RunRecord, lease: HeldLease, lockedAtMs: number): Promise<void> {
    run.start = { atMs: process.atMs(), token: lease.token, lockedAtMs };
    const which = run.scheduledMs === undefined ? "" : ` of ${run.scheduledMs - START_MS} ms`;
    kernel.trace?.({ atMs: process.atMs(), lane: process.name, kind: "write", text: `runs ${key}${which}` });
    const record = recorder.given(process, lease);
    await sleep(dice.between(0, MAX_JOB_MS));
    if (record !== undefined) recorder.over(record, process.atMs());
    if (!isCalm && dice.chance(BREAKS) && job.retries === 0) throw BROKEN;
  }

  async function call(scheduledMs: number): Promise<void> {
    const run: RunRecord = {
      key,
      job,
      client: process.name,
      scheduledMs: job.isScheduled ? scheduledMs : undefined,
      calledAtMs: process.atMs(),
      start: undefined,
      outcome: undefined,
      lastRunAtMs: undefined,
    };
    runs.push(run);
    const { retries, ifUnknown, everyMs } = job;
    const options = {
      ...(job.isScheduled ? { scheduledAt: new Date(scheduledMs) } : { everyMs }),
      retries,
      ifUnknown,
      ttlMs: dice.whole(...(profile.ttlMs ?? [plan.maxValidityMs, plan.maxValidityMs])),
      waitMs: dice.whole(...(profile.waitMs ?? [0, everyMs])),
    };
    const locker = place.locker();
    let lockedAtMs = run.calledAtMs;
    let mayRunAgain = false;
    const stopListening = [
      locker.on("acquired", (event) => {
        if (event.key === key) lockedAtMs = process.atMs();
      }),
      locker.on("warning", ({ code, job: name }) => {
        if (name === key && code === "JOB_RECORD_AT_RISK" && job.retries > 0) mayRunAgain = true;
      }),
    ];
    try {
      const outcome = await createJobs(locker).runOnce(key, options, ({ lease }) =>
        work(run, lease as HeldLease, lockedAtMs),
      );
      run.outcome = mayRunAgain ? "error" : outcome.ran ? "ran" : outcome.reason;
      if ("lastRunAt" in outcome) run.lastRunAtMs = outcome.lastRunAt.getTime();
    } catch (error) {
      run.outcome = "error";
      // An error without a code is a bug in the code under test.
      if (error !== BROKEN && !(error instanceof QuorumLockError)) kernel.fail(error);
    } finally {
      for (const stop of stopListening) stop();
    }
  }

  return async () => {
    const { everyMs } = job;
    const sinceStartMs = (): number => process.system.wallMs() - START_MS;
    // A restarted host asks for the previous time, in case its last run didn't finish.
    let turn = Math.max(0, Math.floor(sinceStartMs() / everyMs));
    while (!isOver() && !process.hasCrashed() && !place.isClosed()) {
      const partMs = profile.burstMs ?? everyMs;
      const lateMs = !isCalm && dice.chance(LATE) ? dice.whole(0, 1) * everyMs + dice.between(0, partMs) : 0;
      await sleep(turn * everyMs - sinceStartMs() + lateMs);
      // A timer may be ahead of the wall clock.
      while (sinceStartMs() < turn * everyMs) await sleep(turn * everyMs - sinceStartMs());
      if (isOver()) return;
      await call(START_MS + turn * everyMs);
      if (!dice.chance(AGAIN)) turn = Math.max(turn + 1, Math.floor(sinceStartMs() / everyMs));
    }
  };
}
