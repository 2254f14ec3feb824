/**
 * How long a call, or one of its steps, waits for a holder. That time only starts to run once the locker has
 * made its first contact (`servers/first-contact.ts`), so a timer must ask again when it fires.
 */
import { elapsedMs, type Instant } from "../../protocol/time.js";
import type { LockerContext } from "../context.js";

export class Wait {
  /** The length of the whole wait. 0 if there is none, but not once it is over. */
  readonly limitMs: number;
  readonly startedAt: Instant;
  readonly #context: LockerContext;
  #countsFrom: Instant;

  constructor(context: LockerContext, limitMs: number) {
    this.#context = context;
    this.limitMs = limitMs;
    // With the cheap clock, a suspend before the call would count as waiting.
    this.startedAt = context.system.nowIncludingSuspend();
    this.#countsFrom = this.startedAt;
  }

  /** The time since it began, including any first contact. */
  waitedMs(): number {
    return elapsedMs(this.startedAt, this.#context.system.nowIncludingSuspend());
  }

  /** The part of that time which counts towards the limit. */
  spentMs(at: Instant): number {
    return Math.min(elapsedMs(this.#countsFrom, at), this.#context.servers.firstContact.endedAgoMs(at));
  }

  leftMs(at: Instant = this.#context.system.nowIncludingSuspend()): number {
    return this.limitMs === 0 ? 0 : wholeMs(this.limitMs - this.spentMs(at));
  }

  /** For the next try of a call, which gets the whole limit again. */
  startOver(): void {
    this.#countsFrom = this.#context.system.nowIncludingSuspend();
  }
}

/** Rounds up, so that a time that is left is only 0 once it is over. */
export function wholeMs(ms: number): number {
  return Math.max(0, Math.ceil(ms));
}
