/**
 * When a call ends, however many locks it takes.
 *
 *     start ──────── the call's time ────────► time is up ── grace ──► deadline
 *
 * In the grace, the call may finish what it has begun. It is short if the servers are silent, and lasts up to
 * a second while they keep answering. Without it, the turn at a busy key would always go to a call that has
 * no time left to take it.
 *
 * The deadline can move back, so ask again when a timer fires: pass a function to `within`, or as a
 * `Deadline`'s `overtimeMs`.
 */
import type { Instant } from "../../protocol/time.js";
import { MAX_GRACE_MS, MIN_GRACE_MS } from "../../tuning/constants.js";
import type { LockerContext } from "../context.js";
import { wholeMs, type Wait } from "./wait.js";

/** Negative afterwards. */
type UntilTimeIsUpMs = (now: Instant) => number;

export class CallDeadline {
  readonly #context: LockerContext;
  readonly #untilTimeIsUpMs: UntilTimeIsUpMs;

  constructor(context: LockerContext, untilTimeIsUpMs: UntilTimeIsUpMs) {
    this.#context = context;
    this.#untilTimeIsUpMs = untilTimeIsUpMs;
  }

  /** The time until the deadline. */
  inMs(now: Instant = this.#context.system.now()): number {
    return this.#untilGraceEndsMs(now, MAX_GRACE_MS);
  }

  /** The time until the grace begins. */
  graceInMs(): number {
    return wholeMs(this.#untilTimeIsUpMs(this.#context.system.now()));
  }

  /**
   * For how much longer the call may start an attempt. A later one would only add to the servers' backlog.
   */
  mayStartForMs(now: Instant = this.#context.system.now()): number {
    const neededMs = Math.min(this.#context.servers.quorumLatencyMs(), MAX_GRACE_MS / 2);
    return this.#untilGraceEndsMs(now, MAX_GRACE_MS - neededMs);
  }

  /** The deadline of a request that goes on after its call has ended, until its own wait has too. */
  outlastedBy(wait: Wait): CallDeadline {
    if (wait.limitMs === 0) return this;
    return new CallDeadline(this.#context, (now) =>
      Math.max(this.#untilTimeIsUpMs(now), wait.limitMs - wait.spentMs(now)),
    );
  }

  #untilGraceEndsMs(now: Instant, longestGraceMs: number): number {
    const timeLeftMs = this.#untilTimeIsUpMs(now);
    if (timeLeftMs + MIN_GRACE_MS > 0) return wholeMs(timeLeftMs + MIN_GRACE_MS);
    return wholeMs(Math.min(timeLeftMs + longestGraceMs, this.#context.servers.quorumOverdueInMs(now)));
  }
}
