/** One simulated client process: its clocks, timers and random numbers, and the faults of real processes. */
import { instant, type Instant, type System, type Timer, type TimerPurpose } from "../core/protocol/time.js";
import { nextProposal } from "../core/protocol/token.js";
import type { Happening } from "./event-queue.js";
import { randomHex } from "./random.js";
import { createClocks, VirtualTimeError, type VirtualClockOptions, type World } from "./virtual-clock.js";

/** A simulated process, for a locker's `system` option. Its clocks and timers run at its own rate. */
export interface VirtualProcess extends System {
  /**
   * Suspends the host for `ms` of true time, which stops its monotonic clock and its timers.
   * `nowIncludingSuspend()` includes the suspended time, and so does `now()` after the next
   * `nowIncludingSuspend()`.
   */
  suspend(ms: number): void;
  /** Blocks the event loop for `ms` of true time. Timers that were due fire at the end. */
  stall(ms: number): void;
  /** Sets the wall clock forward or back. Proposals never decrease. */
  jumpWall(ms: number): void;
  /**
   * Kills the process like `kill -9`: no timer fires, and {@link VirtualProcess.awake} never resolves again.
   */
  crash(): void;
  /**
   * Resolves once the process is running, that is, neither stalled nor suspended. Pass it to `faulty` as
   * `receive`.
   */
  awake(): Promise<void>;
}

/** As in Node. It also keeps a loop of zero-delay timers from stopping virtual time. */
const MIN_TIMER_MS = 1;

export function createProcess(world: World, options: VirtualClockOptions): VirtualProcess {
  const { ratio, localMs, wallMicros, jumpWall } = createClocks(world, options);
  const pauses = new Pauses(world);
  /** The suspended time that the last `nowIncludingSuspend()` saw, by the local clock. */
  let seenFrozenMs = 0;
  let lastProposal = 0n;

  const now = (): Instant => instant(localMs(pauses.awakeMs()) + seenFrozenMs);
  return {
    now,
    nowIncludingSuspend(): Instant {
      seenFrozenMs = (world.trueMs() - pauses.awakeMs()) * ratio;
      return now();
    },
    wallMs: () => Number(wallMicros() / 1000n),
    propose(): bigint {
      const micros = (wallMicros() / 1000n) * 1000n;
      const proposal = nextProposal(lastProposal, micros);
      if (proposal === undefined) throw new VirtualTimeError(`the wall clock is at ${micros} microseconds`);
      lastProposal = proposal;
      return proposal;
    },
    random(): number {
      world.touch();
      return world.random();
    },
    newOwner(): string {
      world.touch();
      return randomHex(world.random);
    },
    startTimer(_purpose: TimerPurpose, delayMs: number, run: () => void): Timer {
      world.touch();
      // Not Math.max: NaN counts as the shortest delay, as in Node.
      const delay = delayMs > MIN_TIMER_MS ? delayMs : MIN_TIMER_MS;
      return pauses.plan({ awakeDueMs: pauses.awakeMs() + delay / ratio, run, next: undefined });
    },
    cancelTimer(timer: Timer): void {
      world.touch();
      const { next } = timer as ProcessTimer;
      if (next !== undefined) next.run = undefined;
    },
    suspend: (ms) => pauses.suspend(ms),
    stall: (ms) => pauses.stall(ms),
    jumpWall,
    crash: () => void (pauses.isCrashed = true),
    awake: () => pauses.awake(),
  };
}

interface ProcessTimer {
  /** In time without suspends. */
  readonly awakeDueMs: number;
  readonly run: () => void;
  next: Happening | undefined;
}

/** The suspends and stalls of a process, and the timers that they postpone. */
class Pauses {
  isCrashed = false;
  readonly #world: World;
  #suspendedUntil = 0;
  #stalledUntil = 0;
  /** The total time of all suspends, including the whole of the current one. */
  #frozenMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** True time without suspends. It drives the monotonic clock and the timers. */
  awakeMs(): number {
    return Math.max(this.#world.trueMs(), this.#suspendedUntil) - this.#frozenMs;
  }

  suspend(ms: number): void {
    const nowMs = this.#world.trueMs();
    const from = Math.max(nowMs, this.#suspendedUntil);
    this.#suspendedUntil = Math.max(from, nowMs + ms);
    this.#frozenMs += this.#suspendedUntil - from;
    // A stall continues after the suspend.
    if (this.#stalledUntil > nowMs) this.#stalledUntil += this.#suspendedUntil - from;
  }

  stall(ms: number): void {
    const from = Math.max(this.#world.trueMs(), this.#suspendedUntil);
    this.#stalledUntil = Math.max(this.#stalledUntil, from + ms);
  }

  async awake(): Promise<void> {
    while (this.#runsAgainAt() > this.#world.trueMs()) {
      await new Promise<void>((resolve) => this.#world.plan(this.#runsAgainAt(), resolve));
    }
    if (this.isCrashed) await new Promise<never>(() => undefined);
  }

  /** Fires a timer when the process has been awake long enough. A pause in between postpones it. */
  plan(timer: ProcessTimer): ProcessTimer {
    timer.next = this.#world.plan(this.#dueAt(timer), () => {
      if (this.isCrashed) return;
      if (this.#dueAt(timer) > this.#world.trueMs()) this.plan(timer);
      else timer.run();
    });
    return timer;
  }

  #dueAt({ awakeDueMs }: ProcessTimer): number {
    return Math.max(awakeDueMs + this.#frozenMs, this.#runsAgainAt());
  }

  #runsAgainAt(): number {
    return Math.max(this.#world.trueMs(), this.#suspendedUntil, this.#stalledUntil);
  }
}
