/**
 * Keeps a scheduled job known to the servers. They must remember its last run, or the next one would be left out:
 * nobody could tell that it has not been done. So a new job is registered when its hosts start, and again when
 * servers forgot.
 */
import { readLastRun, recordRun, type LastRun } from "../locker/ask/last-runs.js";
import { LOOK_MS, type Memories } from "../locker/ask/memories.js";
import { elapsedMs, type Instant } from "../protocol/time.js";
import { onCalendar } from "../locker/time/system.js";
import { pause, type Interruption } from "../locker/time/waiting.js";
import { resolveAcquire, type AcquireOptions } from "../options/calls.js";
import { RUN_KEPT_MS } from "../protocol/last-run.js";
import type { RunOnceContext } from "./run-once.js";

/** Records live for 40 days, and some jobs run once a year. */
const RENEWED_MS = RUN_KEPT_MS / 4;
const AGAIN_MS = 1_000;
/** More than a clock is behind, and less than a token is ahead that somebody raised by hand. */
const BEHIND_MS_MAX = 3_600_000;

export interface Registered {
  readonly name: string;
  readonly lock: Pick<AcquireOptions, "ttlMs" | "label">;
  readonly memories: Memories;
  readonly over: Interruption;
  /** Tells people and other hosts of the schedule. Resolves to false if that must be repeated. */
  readonly announce: () => Promise<boolean>;
  /** All planned times until `untilMs` count as over, since too few servers remembered any run. */
  readonly onSkipped: (untilMs: number) => void;
}

/** Resolves when `over` is interrupted or the locker is closed. */
export async function keepRegistered(context: RunOnceContext, job: Registered): Promise<void> {
  const { system } = context.core;
  let known: { readonly memories: string; readonly at: Instant } | undefined;
  let againMs = AGAIN_MS;
  while (!job.over.interrupted()) {
    try {
      const memories = await job.memories.names();
      const at = system.now();
      if (known?.memories !== memories || elapsedMs(known.at, at) > RENEWED_MS) {
        known = undefined;
        // People are told even while too few servers vote.
        const isTold = await job.announce();
        if ((await register(context, job)) && isTold) known = { memories, at };
      }
    } catch {
      // Somebody has the lock, too few servers vote, or the locker is closed.
    }
    againMs = known === undefined ? Math.min(2 * againMs, LOOK_MS) : AGAIN_MS;
    // Not all jobs of a host at once.
    const pauseMs = known === undefined ? againMs : LOOK_MS * system.random();
    await pause(system, pauseMs, job.over);
  }
}

/** Resolves to true when a majority remembers the last run. */
async function register({ core, acquire }: RunOnceContext, job: Registered): Promise<boolean> {
  const { name, lock } = job;
  const { system } = core;
  const nowMs = core.clockWatch.timeOfDayMs();
  const read = async (): Promise<LastRun & { readonly isOld: boolean }> => {
    const run = { kind: "planned", at: BigInt(nowMs) * 1000n } as const;
    const last = await readLastRun(core, name, { run, isStrict: true });
    return { ...last, isOld: nowMs - Number(last.newest / 1000n) > RENEWED_MS };
  };
  const seen = await read();
  if (seen.verdict === "unanswered") return false;
  if (seen.verdict !== "unknown" && !seen.isOld) return true;
  // Only its holder knows that there is no newer run.
  const options = resolveAcquire({ ...lock, waitMs: 0 }, core.resolved, { keepAlive: true, isJob: true });
  const lease = await acquire(name, options);
  try {
    const { verdict, newest, isOld } = await read();
    if (verdict === "unanswered") return false;
    const isUnknown = verdict === "unknown";
    if (!isUnknown && !isOld) return true;
    // Under a clock that is behind, a run that the servers forgot would start again. Tokens are close to their clocks.
    const untilMs = Math.min(onCalendar(system, Number(lease.token / 1000n)), nowMs + BEHIND_MS_MAX);
    // One microsecond more renews a record, and is before any next run.
    const number = isUnknown ? BigInt(Math.round(untilMs)) * 1000n : newest + 1n;
    const { isRecorded } = await recordRun(core, name, { number, ageMs: 0, isStrict: true });
    if (isRecorded && isUnknown) job.onSkipped(untilMs);
    return isRecorded;
  } finally {
    await lease.release();
  }
}
