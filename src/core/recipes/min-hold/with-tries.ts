/** Repeats the try of a call with a minimum hold, for as long as `failed-try.ts` allows. */
import { acquireFailureOf, type AcquireFailure, type Call } from "../../locker/engine.js";
import { defaultWaitMs } from "../../options/locker.js";
import { trustedTtlMs } from "../../protocol/validity.js";
import { mayHaveRunUnseen, pauseMs, verdictOn, wasBlind, type FailedTry } from "./failed-try.js";

/** Rejects with the error of the last try. */
export async function withTries<T>(call: Call, minHoldMs: number, take: () => Promise<T>): Promise<T> {
  const tries = new Tries(call, minHoldMs);
  for (;;) {
    try {
      return await take();
    } catch (error) {
      const failure = acquireFailureOf(error);
      if (failure === undefined || !(await tries.awaitNext(failure))) throw error;
    }
  }
}

class Tries {
  readonly #call: Call;
  readonly #minHoldMs: number;
  /** See `FailedTry`. */
  #waitedMs = 0;
  #blindMs = 0;
  #hasWarned = false;

  constructor(call: Call, minHoldMs: number) {
    this.#call = call;
    this.#minHoldMs = minHoldMs;
  }

  /** Resolves to true when the next try is due, or to false if none is. Rejects if the call is interrupted. */
  async awaitNext(failure: AcquireFailure): Promise<boolean> {
    const call = this.#call;
    const verdict = verdictOn(this.#describe(failure));
    if (verdict === "the job runs elsewhere" || verdict === "servers would vote too late") return false;

    const delayMs = pauseMs(this.#minHoldMs, call.engine.system.random());
    if (verdict === "servers may return") this.#warnOnce(failure);
    await call.sleep(delayMs);

    this.#countTime(failure);
    if (mayHaveRunUnseen(this.#describe(failure))) return false;
    call.startNextTry(failure.attempts);
    return true;
  }

  #warnOnce({ error }: AcquireFailure): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const { engine, key } = this.#call;
    engine.reporter.warn({ code: "LONG_WAIT", message: `still waiting: ${error.message}`, key });
  }

  #countTime({ votes }: AcquireFailure): void {
    const { resolved, quorum } = this.#call.engine;
    const waitedMs = this.#call.wait.waitedMs();
    if (wasBlind(votes, resolved.backends.length, quorum)) this.#blindMs += waitedMs - this.#waitedMs;
    this.#waitedMs = waitedMs;
  }

  #describe(failure: AcquireFailure): FailedTry {
    const { engine, options } = this.#call;
    const { resolved, clockBounds, tryMs, quorum } = engine;
    return {
      failure,
      waitedMs: this.#waitedMs,
      blindMs: this.#blindMs,
      minHoldMs: this.#minHoldMs,
      quarantineWaitMs: defaultWaitMs(resolved.deployment.quarantineMs),
      attemptTtlMs: trustedTtlMs(options.ttlMs, clockBounds),
      tryMs,
      quorum,
    };
  }
}
