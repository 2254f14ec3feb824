/**
 * Refuses a `runOnce` inside another job's run.
 *
 * Suppose a billing job called `runOnce` for each customer, and one of those calls failed. In the job's
 * retry, that call would resolve to "already-ran", so the job would succeed with the customer unbilled.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { NestedRunError } from "../../core/errors/errors.js";

const currentCall = new AsyncLocalStorage<{ readonly name: string; isRunning: boolean }>();
let runningCalls = 0;

/**
 * Throws `NESTED_RUN`. A timer or a connection that a job has created keeps its context, so only a running
 * job counts.
 */
export function rejectNestedRun(name: string): void {
  const outer = currentCall.getStore();
  if (outer?.isRunning === true) throw new NestedRunError(name, outer.name);
}

/** Calls a job, so that a `runOnce` inside it can find it. */
export async function callJob<T>(name: string, job: () => T): Promise<Awaited<T>> {
  const call = { name, isRunning: true };
  runningCalls++;
  try {
    return await currentCall.run(call, job);
  } finally {
    call.isRunning = false;
    // Before Node 24, an enabled AsyncLocalStorage slows down every promise in the process.
    if (--runningCalls === 0) currentCall.disable();
  }
}
