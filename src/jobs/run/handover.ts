/**
 * Tells the jobs of one locker when a shutdown needs them to hand their runs over.
 *
 * A job that only heard of the shutdown at the end of the drain would be cut off in the middle of a step, and
 * would leave its lock to expire. One that heard of it at the start would be stopped although it might have
 * finished. So the first half of the drain is for finishing the run, and the second half is for finishing the
 * current step.
 */
import type { LockerCore } from "../../core/locker/core.js";
import { createInterruption, sleep, type Interruption } from "../../core/locker/time/interruption.js";
import { after, elapsedMs, type Instant } from "../../core/protocol/time.js";

export class Handover {
  readonly #core: LockerCore;
  readonly #due = createInterruption();
  #drainEndsAt: Instant | undefined;

  constructor(core: LockerCore) {
    this.#core = core;
  }

  get due(): Interruption {
    return this.#due;
  }

  /** The time that a job has left until it is cut off. 0 before a drain. */
  get drainLeftMs(): number {
    if (this.#drainEndsAt === undefined) return 0;
    return Math.max(0, elapsedMs(this.#core.system.now(), this.#drainEndsAt));
  }

  /** Call this when a drain begins. If a shutdown has several, the earliest handover counts. */
  async startDrain(drainMs: number): Promise<void> {
    const { system, closing } = this.#core;
    const endsAt = after(system.now(), drainMs);
    await sleep(system, drainMs / 2, closing);
    if (closing.interrupted()) return;

    this.#drainEndsAt ??= endsAt;
    this.#due.interrupt();
  }
}
