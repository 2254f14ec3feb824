/**
 * A circuit breaker for one backend. It stops requests to a backend that has stopped replying, so that they don't
 * pile up without bound.
 *
 * Silence is measured by timers, and not when a request is sent. After a stall of this process, the replies may
 * have arrived without having been read. Two timers later they have been.
 */
import { elapsedMs, type System, type Timer } from "../../protocol/time.js";
import { READ_MS } from "../time/interruption.js";

/** The limit on pending requests once the backend has been silent for a whole deadline. */
const MAX_OPEN_PENDING = 32;
/**
 * The limit after only {@link CHECK_EVERY_MS} of silence, since a busy locker sends thousands of requests per
 * deadline.
 */
const MAX_SLOW_PENDING = 512;
/** The limit even for a backend that is replying. */
const MAX_PENDING = 16_384;
const CHECK_EVERY_MS = 100;

export interface CircuitBreaker {
  sent(): void;
  answered(): void;
  /** True if no further request may be sent while `pending` requests are unanswered. */
  refuses(pending: number): boolean;
  stop(): void;
}

/** The breaker starts closed. `silenceMs` is how long a backend may leave all of its requests unanswered. */
export function createCircuitBreaker(system: System, silenceMs: number): CircuitBreaker {
  let answers = 0;
  /** A request has been sent since the last reply. */
  let isAwaited = false;
  /** How long the backend has been silent, as measured by the timers. */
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
        // After a whole deadline of silence, only a reply can change the state, so the timer can stop.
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

      // Let one probe through per deadline. If the pending requests were lost, the breaker would otherwise never
      // close.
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
