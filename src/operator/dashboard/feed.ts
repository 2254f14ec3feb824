/**
 * The latest result of a read from the backends. It is refreshed only while a page asks for it, and all pages
 * share one read at a time, so an idle dashboard sends no requests and ten open tabs cost as much as one.
 */
import { processSystem } from "../../core/locker/time/system.js";
import { orTimeout } from "../../core/locker/time/interruption.js";

export interface Reading<T> {
  /** Undefined until a read has succeeded. It outlives later failures. */
  readonly value: T | undefined;
  /** How long ago the value arrived. */
  readonly ageMs: number;
  /** Why the latest read failed. */
  readonly failure: string | undefined;
  /** There is a value, but it may no longer be true. */
  readonly isStale: boolean;
}

const MIN_REST_MS = 1_000;
/**
 * After a slow read, the feed rests this many times as long, which bounds the load of listing 10,000 locks.
 */
const REST_FACTOR = 2;
const MAX_REST_MS = 10_000;
/** A page waits this long for a read, counted from its start. After that, it shows the previous value. */
const MAX_WAIT_MS = 1_500;
/** Longer than a rest plus a read that waits for a dead server's connect timeout. */
const STALE_AFTER_MS = 30_000;

interface Refresh {
  readonly startedMs: number;
  readonly done: Promise<void>;
}

export class Feed<T> {
  readonly #read: () => Promise<T>;
  readonly #explain: (error: unknown) => string;
  #value: T | undefined;
  #arrivedMs = 0;
  #failure: string | undefined;
  #refresh: Refresh | undefined;
  #restsUntilMs = 0;

  constructor(read: () => Promise<T>, explain: (error: unknown) => string) {
    this.#read = read;
    this.#explain = explain;
  }

  /** Never rejects, and resolves within `MAX_WAIT_MS`. */
  async get(): Promise<Reading<T>> {
    if (this.#refresh === undefined && nowMs() >= this.#restsUntilMs) {
      this.#refresh = { startedMs: nowMs(), done: this.#runRefresh() };
    }
    if (this.#refresh !== undefined) {
      const { startedMs, done } = this.#refresh;
      await orTimeout(processSystem, Math.max(0, startedMs + MAX_WAIT_MS - nowMs()), done);
    }

    const ageMs = nowMs() - this.#arrivedMs;
    const isStale = this.#value !== undefined && (this.#failure !== undefined || ageMs > STALE_AFTER_MS);
    return { value: this.#value, ageMs, failure: this.#failure, isStale };
  }

  async #runRefresh(): Promise<void> {
    const startedMs = nowMs();
    const [result] = await Promise.allSettled([this.#read()]);

    if (result.status === "fulfilled") [this.#value, this.#arrivedMs] = [result.value, nowMs()];
    this.#failure = result.status === "fulfilled" ? undefined : this.#explain(result.reason);
    const restMs = Math.min(Math.max(MIN_REST_MS, REST_FACTOR * (nowMs() - startedMs)), MAX_REST_MS);
    this.#restsUntilMs = nowMs() + restMs;
    this.#refresh = undefined;
  }
}

/** Includes the time in which a laptop was suspended, so that the data looks as old as it is afterwards. */
function nowMs(): number {
  return processSystem.nowIncludingSuspend();
}
