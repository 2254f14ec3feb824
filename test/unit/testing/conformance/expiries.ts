/**
 * Decides whether a store keeps locks and counters for as long as the model does.
 *
 * A real server executes a request at some moment between the request and the reply. The model executes it at
 * the first of these moments, so their times may differ by the measured round trips, and by what the store
 * declares.
 */
import type { MemoryClock } from "../../../../src/backends/memory.js";
import type { BackendSession, Deployment, KeyRecord } from "../../../../src/core/store/backend.js";
import type { ConformanceContext } from "../../../../src/testing/conformance.js";
import { text } from "../../../../src/testing/conformance/check.js";

/** When a server will delete its counters. No reply shows that, so the tests ask the server itself. */
export interface Expiries {
  /**
   * Infinity for a counter that is never deleted, and 0 for a missing one. Undefined if `inspect` shows the
   * same value.
   */
  leftMs(key: string): Promise<number | undefined> | undefined;
  /** How much longer than `wantedMs` the store may keep a counter. Default 0. */
  readonly surplusMs?: (wantedMs: number, deployment: Deployment) => number;
  /**
   * For a store that rounds a lock's remaining time again whenever it rewrites the lock: by how much.
   * Default 0.
   */
  readonly roundsRewritesMs?: number;
}

/** The times in a reply or a record. */
export interface Times {
  readonly key?: string | undefined;
  readonly remainingMs?: number | undefined;
  readonly counterLeftMs?: number | undefined;
}

interface WantedCounter {
  readonly key: string;
  readonly leftMs: number;
  readonly isLocked: boolean;
}

/** Stores round their clocks and their expiries to whole milliseconds, and so does `Date.now`. */
const ROUNDING_MS = 3;
/** The SQL stores write the year 9999 for "never". */
const NEVER_MS = Date.UTC(9999, 0);

/**
 * For {@link Expiries.leftMs}, from a stored time of day. Null means never, and undefined a missing record.
 */
export function msUntil(stored: unknown): number {
  if (stored === undefined) return 0;
  return stored === null || Number(stored) >= NEVER_MS ? Infinity : Number(stored) - Date.now();
}

export class ExpiryJudge {
  /** True for a store without a clock. Only {@link ExpiryJudge.checkStored} sees when its counters expire. */
  hidesCounterTimes = false;
  /** In real time, it stands still at the moment when the last request was sent. */
  readonly modelClock: MemoryClock = {
    nowMs: () => this.#asked.monotonicMs,
    wallMicros: () => BigInt(this.#asked.wallMs) * 1_000n,
  };
  readonly #context: ConformanceContext;
  readonly #isExact: boolean;
  readonly #expiries: Expiries | undefined;
  /**
   * By key. The model starts a counter's retention at the release. A store may count it from the lock's
   * expiry instead (`held-locks.ts`), which is later by at most this much.
   */
  readonly #longestLocksMs = new Map<string, number>();
  /** By the model. */
  readonly #countersUntilMs = new Map<string, number>();
  /** By key: how many requests its current lock has seen. */
  readonly #rewrites = new Map<string, number>();
  #asked: { readonly monotonicMs: number; readonly wallMs: number };
  /** The time between the last two requests. */
  #gapMs = 0;
  #lastReplyMs = 0;
  #slowestReplyMs = 0;

  /** `isExact`: the store lives in virtual time. */
  constructor(
    context: ConformanceContext,
    of: { readonly isExact: boolean; readonly expiries: Expiries | undefined },
  ) {
    this.#context = context;
    this.#isExact = of.isExact;
    this.#expiries = of.expiries;
    this.#asked = { monotonicMs: context.nowMs(), wallMs: Date.now() };
  }

  /** Resolves to the reply, and to how long it took. */
  async timed<Reply>(ask: () => Promise<Reply>): Promise<readonly [Reply, number]> {
    const askedMs = this.#context.nowMs();
    this.#gapMs = askedMs - this.#asked.monotonicMs;
    this.#asked = { monotonicMs: askedMs, wallMs: Date.now() };
    const reply = await ask();
    this.#lastReplyMs = this.#context.nowMs() - askedMs;
    this.#slowestReplyMs = Math.max(this.#slowestReplyMs, this.#lastReplyMs);
    return [reply, this.#lastReplyMs];
  }

  /**
   * Whether the store's answer to the last request is that of the model. The answer to an `inspect` has a
   * `key`.
   */
  agree(is: Times, should: Times): boolean {
    const untimed = { remainingMs: undefined, counterLeftMs: undefined };
    if (text({ ...is, ...untimed }) !== text({ ...should, ...untimed })) return false;
    if (!this.#fits(is.remainingMs, should.remainingMs)) return false;

    const { key, remainingMs, counterLeftMs } = should;
    if (key === undefined || counterLeftMs === undefined) return true;
    // The request before this `inspect` set the lock, which has aged since.
    const lockMs = remainingMs === undefined ? 0 : remainingMs + this.#gapMs;
    this.#longestLocksMs.set(key, Math.max(this.#longestLocksMs.get(key) ?? 0, lockMs));
    this.#rewrites.set(key, remainingMs === undefined ? 0 : (this.#rewrites.get(key) ?? 0) + 1);
    this.#countersUntilMs.set(key, this.#asked.monotonicMs + counterLeftMs);
    this.hidesCounterTimes = is.counterLeftMs === undefined;
    const wanted = { key, leftMs: counterLeftMs, isLocked: remainingMs !== undefined };
    return is.counterLeftMs === undefined || this.#counterFits(is.counterLeftMs, wanted);
  }

  /**
   * True while the model has dropped a counter that the store may still have. Either answer is right then.
   */
  mayOutlastModel(key: string, { counter }: KeyRecord): boolean {
    const untilMs = (this.#countersUntilMs.get(key) ?? -Infinity) + (this.#longestLocksMs.get(key) ?? 0);
    return counter === 0n && this.#context.nowMs() <= untilMs + ROUNDING_MS;
  }

  /** Throws unless the server will delete the counters of these keys when the model does. */
  async checkStored(keys: readonly string[], model: BackendSession): Promise<void> {
    for (const key of keys.filter((each) => this.#countersUntilMs.has(each))) {
      const [isMs] = await this.timed(async () => this.#expiries?.leftMs(key));
      const { lock, counterLeftMs: leftMs = 0 } = await model.inspect(key);
      if (isMs !== undefined && !this.#counterFits(isMs, { key, leftMs, isLocked: lock !== undefined }))
        throw new Error(`the server keeps the counter of ${key} for ${isMs} ms; the model says ${leftMs} ms`);
    }
  }

  #counterFits(isMs: number, { key, leftMs, isLocked }: WantedCounter): boolean {
    const afterReleaseMs = isLocked ? 0 : (this.#longestLocksMs.get(key) ?? 0);
    const surplusMs = this.#expiries?.surplusMs?.(leftMs, this.#context.deployment) ?? 0;
    // Even in virtual time, a counter that is ahead of the clock has an expiry with a fraction.
    return this.#fits(isMs, leftMs, 1 + afterReleaseMs + surplusMs);
  }

  #fits(isMs: number | undefined, shouldMs: number | undefined, surplusMs = 0): boolean {
    if (isMs === undefined || shouldMs === undefined || shouldMs === Infinity) return isMs === shouldMs;
    if (this.#isExact) return shouldMs - Math.min(1, surplusMs) <= isMs && isMs <= shouldMs + surplusMs;

    // With a coarse clock, a store reports the least time that may be left, so `lateByMs` applies in both
    // directions.
    const { earlyByMs, lateByMs } = this.#context.capabilities;
    const roundingMs =
      ROUNDING_MS + (this.#expiries?.roundsRewritesMs ?? 0) * Math.max(0, ...this.#rewrites.values());
    const minMs = shouldMs - this.#lastReplyMs - earlyByMs - lateByMs - roundingMs;
    const maxMs = shouldMs + this.#slowestReplyMs + surplusMs + lateByMs + roundingMs;
    return minMs <= isMs && isMs <= maxMs;
  }
}
