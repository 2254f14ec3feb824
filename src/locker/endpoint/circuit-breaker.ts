/**
 * A circuit breaker for one backend: it stops requests to a backend that owes answers and gives none. Timers
 * judge the silence, not the sends. A process that was stalled has not read the answers that are there; two
 * timers later it has.
 */
import { elapsedMs, type System, type Timer } from "../../protocol/time.js";
import { READ_MS } from "../time/waiting.js";

/** The most unanswered requests after a silence of one deadline. */
const MAX_OPEN_PENDING = 32;
/** The same after {@link CHECK_EVERY_MS}, since a busy locker sends thousands in a deadline. */
const MAX_SLOW_PENDING = 512;
const MAX_PENDING = 16_384;
const CHECK_EVERY_MS = 100;

export interface CircuitBreaker {
  sent(): void;
  answered(): void;
  /** True when one more request must not be sent while `pending` are unanswered. */
  refuses(pending: number): boolean;
  stop(): void;
}

/** Makes a closed breaker. `silenceMs`: how long a backend may be silent with some requests unanswered. */
export function createCircuitBreaker(system: System, silenceMs: number): CircuitBreaker {
  let answers = 0;
  /** A request was sent after the last answer. */
  let isAwaited = false;
  /** The time for which answers have been missing, as far as the timers saw. */
  let silentMs = 0;
  let probedAt = system.now();
  let checking: Timer | undefined;
  let stopped = false;

  function check(): void {
    if (checking !== undefined || stopped) return;
    const before = answers;
    const wasAwaited = isAwaited;
    checking = system.startTimer("watch", CHECK_EVERY_MS, () => {
      checking = system.startTimer("watch", READ_MS, () => {
        checking = undefined;
        silentMs = wasAwaited && answers === before ? silentMs + CHECK_EVERY_MS : 0;
        // After a whole deadline of silence only an answer changes anything.
        if (isAwaited && silentMs > 0 && silentMs <= silenceMs) check();
      });
    });
  }

  return {
    sent(): void {
      isAwaited = true;
    },
    answered(): void {
      answers++;
      isAwaited = false;
      silentMs = 0;
    },
    refuses(pending: number): boolean {
      if (pending < MAX_OPEN_PENDING) return false;
      if (pending >= MAX_PENDING) return true;
      if (silentMs <= silenceMs) check();
      if (silentMs < (pending >= MAX_SLOW_PENDING ? CHECK_EVERY_MS : silenceMs)) return false;
      // One request in every deadline passes as a probe, since lost requests are never answered.
      const now = system.now();
      if (elapsedMs(probedAt, now) <= silenceMs) return true;
      probedAt = now;
      return false;
    },
    stop(): void {
      stopped = true;
      if (checking !== undefined) system.cancelTimer(checking);
    },
  };
}
