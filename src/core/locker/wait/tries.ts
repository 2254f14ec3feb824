/** Repeats the whole try of a call, for as long as `next-step.ts` says so. */
import { defaultWaitMs } from "../../options/locker.js";
import { trustedTtlMs } from "../../protocol/validity.js";
import type { LockerContext } from "../context.js";
import { acquireFailureOf, type AcquireFailure } from "../report/acquire-failure.js";
import { sleep } from "../time/interruption.js";
import type { Call } from "./call.js";
import { nextStep, wasBlind, type Because, type Step } from "./next-step.js";

export class Tries {
  readonly #context: LockerContext;
  readonly #call: Call;
  /** See `AfterTryWithMinHold`. */
  #waitedMs = 0;
  #blindMs = 0;
  /** The cases that have applied so far. */
  readonly #earlier = new Set<Because>();

  constructor(context: LockerContext, call: Call) {
    this.#context = context;
    this.#call = call;
  }

  /** Rejects with the error of the last try. */
  async run<T>(take: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await take();
      } catch (error) {
        const failure = acquireFailureOf(error);
        if (failure === undefined || !(await this.awaitNext(failure))) throw error;
      }
    }
  }

  /**
   * Resolves to true when the next try is due, or to false if none is. Rejects if the call is interrupted.
   */
  async awaitNext(failure?: AcquireFailure): Promise<boolean> {
    const [{ system, reporter }, call] = [this.#context, this.#call];
    let step = this.#nextStep(failure, false);
    if (step.action !== "sleep") return false;

    if (step.because === "servers may return" && !this.#earlier.has(step.because))
      reporter.warn({
        code: "LONG_WAIT",
        message: `still waiting: ${failure?.error.message}`,
        key: call.key,
      });
    this.#earlier.add(step.because);
    await sleep(system, step.ms, call.interruption);
    call.throwIfInterrupted();

    this.#countTime(failure);
    if (step.afterwards === "decide again") step = this.#nextStep(failure, true);
    if (step.action === "fail") return false;
    call.startNextTry(failure?.attempts ?? 0);
    return true;
  }

  #countTime(failure: AcquireFailure | undefined): void {
    const { endpoints, quorum } = this.#context;
    const waitedMs = this.#call.wait.waitedMs();
    if (wasBlind(failure?.votes ?? [], endpoints.length, quorum)) this.#blindMs += waitedMs - this.#waitedMs;
    this.#waitedMs = waitedMs;
  }

  #nextStep(failure: AcquireFailure | undefined, hasSlept: boolean): Step {
    const { system, resolved, clockBounds, tryMs, quorum } = this.#context;
    const { options, wait } = this.#call;
    if (failure === undefined || options.minHold?.triedAt === undefined)
      return nextStep({ after: "try", failure, retry: options.retry, retries: wait.retries });

    return nextStep({
      after: "try with a minimum hold",
      failure,
      hasSlept,
      waitedMs: this.#waitedMs,
      blindMs: this.#blindMs,
      minHoldMs: options.minHold.lengthMs,
      quarantineWaitMs: defaultWaitMs(resolved.deployment.quarantineMs),
      attemptTtlMs: trustedTtlMs(options.ttlMs, clockBounds),
      tryMs,
      quorum,
      random: () => system.random(),
    });
  }
}
