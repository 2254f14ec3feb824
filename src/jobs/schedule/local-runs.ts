/** The runs of one job that are in progress in this process, so that `stop()` can wait for them. */
import { AsyncLocalStorage } from "node:async_hooks";

/** The calls of jobs on whose behalf the current code is running. One job may trigger another. */
const enclosingCalls = new AsyncLocalStorage<readonly symbol[]>();
let callsInProcess = 0;

export class LocalRuns {
  readonly #active = new Set<Promise<unknown>>();
  readonly #calls = new Set<symbol>();

  /** Runs `work`, which includes acquiring and releasing the job's lock. */
  async track<T>(work: () => Promise<T>): Promise<T> {
    const running = work();
    this.#active.add(running);
    try {
      return await running;
    } finally {
      this.#active.delete(running);
    }
  }

  /** Calls the user's code, so that `settled` can recognize a call from within it. */
  async callJob<T>(job: () => T): Promise<Awaited<T>> {
    const call = Symbol("call");
    this.#calls.add(call);
    callsInProcess++;
    try {
      return await enclosingCalls.run([...(enclosingCalls.getStore() ?? []), call], job);
    } finally {
      this.#calls.delete(call);
      // Before Node 24, an enabled AsyncLocalStorage slows down every promise in the process.
      if (--callsInProcess === 0) enclosingCalls.disable();
    }
  }

  /** Resolves when all runs have ended. A run that waited for itself would never end, so it does not wait. */
  async settled(): Promise<void> {
    const isWithinRun = enclosingCalls.getStore()?.some((call) => this.#calls.has(call)) ?? false;
    if (!isWithinRun) await Promise.allSettled(this.#active);
  }
}
