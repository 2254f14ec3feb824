/**
 * One simulated client process, which is the `system` of its lockers. Unlike the published virtual process,
 * it can pause *in synchronous code*, between reading a clock and using the value. Whatever the code does
 * after such a pause takes effect that much later, and nothing reaches the process in the meantime. This is
 * exact, because running code observes the world only through clocks and messages.
 */
import {
  instant,
  type Instant,
  type System,
  type Timer,
  type TimerPurpose,
} from "../../src/core/protocol/time.js";
import { nextProposal } from "../../src/core/protocol/token.js";
import type { Happening } from "./agenda.js";
import type { Kernel } from "./kernel.js";

/** The label of all lockers, so that a world is the same on every machine. */
export const LABEL = "sim";

/** The errors of a process's clocks. */
export interface Clocks {
  readonly ratePpm: number;
  readonly wallOffsetMs: number;
  /** The resolution of the wall clock. */
  readonly wallStepMs?: number;
}

/** What a coarse wall clock shows of a time. */
export function steps(ms: number, stepMs: number | undefined): number {
  return stepMs === undefined ? ms : Math.floor(ms / stepMs) * stepMs;
}

/** A process that lockers run in. */
export interface SimProcess {
  readonly name: string;
  readonly system: System;
  hasCrashed(): boolean;
  /**
   * The true time that its code has reached. After a pause in synchronous code, this is ahead of the world's
   * time.
   */
  atMs(): number;
  /** When it can next receive a message. */
  runsAgainAtMs(): number;
  /** What its lease clock reads at a point of true time. */
  probe(trueMs: number): Instant;
  /** The last point of true time at which it did not run as fast as it should; 0 if there was none. */
  disturbedUntilMs(): number;
  /** Started timers that have neither fired nor been cancelled. */
  timers(): number;
  /** The last attempt whose owner is the wanted one, and when it began, in true time. */
  attempt(isOwner: (owner: string) => boolean): { readonly owner: string; readonly atMs: number } | undefined;
  /** The event loop is busy. */
  stall(ms: number): void;
  /** Suspends the host: the monotonic clock stops, and the boot clock keeps running. */
  suspend(ms: number): void;
  /** Freezes the host from outside, so that none of its clocks runs. This breaks the assumptions. */
  freeze(ms: number): void;
  /** Pauses the code right after that many more clock reads. */
  pauseAfter(reads: number, ms: number): void;
  jumpWall(ms: number): void;
  /** `kill -9`. */
  crash(): void;
}

interface SimTimer {
  /** In time awake. */
  readonly awakeDueMs: number;
  readonly run: () => void;
  next: Happening | undefined;
}

/** Wall time at true time 0: a day in 2027. */
export const START_MS = 1_800_000_000_000;
const MIN_TIMER_MS = 1;
const MAX_ZERO_MS = 1_000_000;
/**
 * Code that reads its clocks this often in one instant is in an endless loop, and time would never advance.
 */
const MAX_READS_AT_ONCE = 100_000;

/** A process that starts now. */
export function createSimProcess(kernel: Kernel, name: string, clocks: Clocks): SimProcess {
  const dice = kernel.dice();
  const ratio = 1 + clocks.ratePpm / 1e6;
  const zero = Math.floor(dice.random() * MAX_ZERO_MS);
  const startedAtMs = kernel.nowMs;
  /** Times in which no clock of it ran. */
  const frozen: { readonly fromMs: number; readonly ms: number }[] = [];
  const owners: { readonly owner: string; readonly atMs: number }[] = [];
  let wallOffsetMs = clocks.wallOffsetMs;
  let aheadUntilMs = 0;
  let suspendedUntilMs = 0;
  let stalledUntilMs = 0;
  /** The total time suspended, including the rest of the current suspend. */
  let sleptMs = 0;
  let seenSleepMs = 0;
  let lastProposal = 0n;
  let crashed = false;
  let timers = 0;
  let readsLeft = 0;
  let pauseMs = 0;
  let lastReadAtMs = 0;
  let readsAtOnce = 0;

  const atMs = (): number => Math.max(kernel.nowMs, aheadUntilMs);
  const awakeMs = (): number => Math.max(atMs(), suspendedUntilMs) - sleptMs;
  const runsAgainAtMs = (): number => Math.max(kernel.nowMs, suspendedUntilMs, stalledUntilMs, aheadUntilMs);

  function unseenMs(trueMs: number): number {
    let unseen = 0;
    for (const { fromMs, ms } of frozen) unseen += Math.min(Math.max(trueMs - fromMs, 0), ms);
    return unseen;
  }

  function probe(trueMs: number): Instant {
    return instant(zero + (trueMs - startedAtMs - unseenMs(trueMs)) * ratio);
  }

  function pauseHere(): void {
    if (kernel.nowMs !== lastReadAtMs) {
      lastReadAtMs = kernel.nowMs;
      readsAtOnce = 0;
    }
    if (++readsAtOnce > MAX_READS_AT_ONCE) {
      throw new Error(
        `${name} is in an endless loop at ${lastReadAtMs} ms: it read its clocks ${MAX_READS_AT_ONCE} times`,
      );
    }
    if (readsLeft > 0 && --readsLeft === 0) {
      aheadUntilMs = atMs() + pauseMs;
      kernel.trace?.({
        atMs: atMs(),
        lane: name,
        kind: "fault",
        text: `runs again after a pause of ${pauseMs.toFixed(1)} ms in the middle of code`,
      });
    }
  }

  function dueAtMs(timer: SimTimer): number {
    return Math.max(timer.awakeDueMs + sleptMs, runsAgainAtMs());
  }

  /**
   * Fires when the process has been awake long enough. Checks again if it was suspended or busy in between.
   */
  function planTimer(timer: SimTimer): void {
    timer.next = kernel.plan(dueAtMs(timer), () => {
      if (crashed) return;
      if (dueAtMs(timer) > kernel.nowMs) planTimer(timer);
      else {
        timer.next = undefined;
        timers--;
        timer.run();
      }
    });
  }

  /** Returns when it fell asleep. */
  function sleep(ms: number): number {
    const fromMs = Math.max(kernel.nowMs, suspendedUntilMs, aheadUntilMs);
    suspendedUntilMs = fromMs + ms;
    sleptMs += ms;
    // Its pending work makes no progress while it is suspended.
    if (stalledUntilMs > kernel.nowMs) stalledUntilMs += ms;
    return fromMs;
  }

  function wallMs(): number {
    return Math.floor(steps(START_MS + atMs() - unseenMs(atMs()), clocks.wallStepMs) + wallOffsetMs);
  }

  const system: System = {
    now(): Instant {
      const now = instant(zero + (awakeMs() - startedAtMs) * ratio + seenSleepMs);
      pauseHere();
      return now;
    },
    nowIncludingSuspend(): Instant {
      seenSleepMs = (atMs() - awakeMs() - unseenMs(atMs())) * ratio;
      const now = probe(atMs());
      pauseHere();
      return now;
    },
    wallMs,
    propose(): bigint {
      const proposal = nextProposal(lastProposal, BigInt(wallMs()) * 1000n);
      if (proposal === undefined) throw new RangeError(`the wall clock is at ${wallMs()} ms`);
      lastProposal = proposal;
      return proposal;
    },
    random: dice.random,
    processName: LABEL,
    newOwner(): string {
      const owner = `${name}-${owners.length + 1}`;
      // As the backends see it.
      owners.push({ owner: `${owner}:${LABEL}`, atMs: atMs() });
      return owner;
    },
    startTimer(_purpose: TimerPurpose, delayMs: number, run: () => void): Timer {
      // Not Math.max: NaN must count as the shortest delay, as in Node.
      const delay = delayMs > MIN_TIMER_MS ? delayMs : MIN_TIMER_MS;
      const timer: SimTimer = { awakeDueMs: awakeMs() + delay / ratio, run, next: undefined };
      timers++;
      planTimer(timer);
      return timer;
    },
    cancelTimer(timer: Timer): void {
      const { next } = timer as SimTimer;
      if (next?.run === undefined) return;
      next.run = undefined;
      timers--;
    },
  };

  return {
    name,
    system,
    // A getter in a literal would give every object its own shape, and those shapes keep finished worlds in
    // memory.
    hasCrashed: () => crashed,
    atMs,
    runsAgainAtMs,
    probe,
    disturbedUntilMs: () => Math.max(suspendedUntilMs, stalledUntilMs, aheadUntilMs),
    timers: () => timers,
    attempt: (isOwner) => owners.findLast(({ owner }) => isOwner(owner)),
    stall(ms: number): void {
      stalledUntilMs = Math.max(stalledUntilMs, runsAgainAtMs() + ms);
    },
    suspend: sleep,
    freeze(ms: number): void {
      frozen.push({ fromMs: sleep(ms), ms });
    },
    pauseAfter(reads: number, ms: number): void {
      readsLeft = Math.max(1, reads);
      pauseMs = ms;
    },
    jumpWall(ms: number): void {
      wallOffsetMs += ms;
    },
    crash(): void {
      crashed = true;
    },
  };
}
