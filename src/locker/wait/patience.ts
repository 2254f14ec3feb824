/**
 * Decides how long a call with only one chance waits for silent backends. Such a call has no `waitMs` that would end it.
 * If it gave up after two seconds, a short pause of the server would fail calls on free keys. If it waited for as long as
 * a vote counts, an outage would pile up request handlers. So it waits while attempts are being answered, and outlasts a
 * silence of a few seconds, unless that silence is already known to be an outage.
 */
import { elapsedMs, type Instant } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import type { AttemptQueue } from "./attempt-queue.js";

/**
 * During an outage, a call still gets this long, since the backends may just have returned. It is a little longer than a
 * request waits for the redial pause and the dial, because the dial's error says more than a timeout.
 */
const DURING_OUTAGE_MS = 1_200;
/** A timer that is this late shows that the process was blocked, so the silence may have been its own. */
const BLOCKED_MS = 250;

export class Patience {
  readonly #core: LockerCore;
  readonly #attempts: AttemptQueue;
  readonly #unansweredMs: () => number;
  #since: Instant;
  /** When the time that was last handed out ends. */
  #dueAt = Infinity;
  #wasBlocked = false;

  /** `unansweredMs` is how long the call waits while no attempt of this locker is answered. */
  constructor(core: LockerCore, attempts: AttemptQueue, unansweredMs: () => number, startedAt: Instant) {
    this.#core = core;
    this.#attempts = attempts;
    this.#unansweredMs = unansweredMs;
    this.#since = startedAt;
  }

  /** Call this after a wait that has its own limit, such as the connect timeout. */
  restart(): void {
    this.#since = this.#core.system.now();
    this.#dueAt = Infinity;
  }

  /** How much longer to wait for a slot or a reply. Ask again after that time, as other replies may have prolonged it. */
  leftMs(now: Instant = this.#core.system.now()): number {
    if (now > this.#dueAt + BLOCKED_MS && !this.#wasBlocked) {
      // Only once, or a process that is always late would never give up.
      this.#wasBlocked = true;
      this.#since = now;
    }

    // A server whose commits have stalled still answers reads, so it isn't silent.
    const untilUnanswered = this.#unansweredMs() - this.#attempts.unansweredMs(this.#since, now);
    const outageInMs = this.#core.outageMs - quorumSilentMs(this.#core, now);
    const untilOutage = Math.max(outageInMs, DURING_OUTAGE_MS - elapsedMs(this.#since, now));
    const leftMs = Math.min(untilUnanswered, untilOutage);
    this.#dueAt = now + leftMs;
    return leftMs;
  }

  /** How much longer the call may begin another attempt. Late answers don't prolong this, as they may always be late. */
  retryWithinMs(): number {
    const now = this.#core.system.now();
    return Math.min(this.leftMs(now), this.#core.outageMs - elapsedMs(this.#since, now));
  }
}

/** For how long every quorum has had a backend that owes a reply. */
export function quorumSilentMs({ endpoints, membership }: LockerCore, now: Instant): number {
  const silences = endpoints.map((endpoint) => endpoint.awaitedMs(now)).sort((a, b) => a - b);
  return silences[membership.quorum - 1] ?? 0;
}
