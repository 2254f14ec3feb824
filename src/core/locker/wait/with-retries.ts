/** The option `retry`. It repeats the whole try of a call, so it is the same for every kind of lock. */
import { LockHeldError } from "../../errors/errors.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import type { WithLifecycle, WithSystem } from "../parts.js";
import { acquireFailureOf } from "../report/acquire-failure.js";
import { either, sleep, throwIfInterrupted } from "../time/interruption.js";
import type { Wait } from "./wait.js";

type Parts = WithSystem & WithLifecycle;

interface RetriedCall {
  readonly name: string;
  readonly options: ResolvedAcquire;
  readonly wait: Wait;
}

/** `take` gets all of the call's locks or none. Rejects with its last error, `ABORTED` or `CLOSED`. */
export async function withRetries<T>(
  core: Parts,
  call: RetriedCall,
  take: (wait: Wait) => Promise<T>,
): Promise<T> {
  for (;;) {
    try {
      return await take(call.wait);
    } catch (error) {
      const failure = acquireFailureOf(error);
      // Only a call that is blocked by one that encloses it fails without an attempt, and that can't change.
      const blocksItself = error instanceof LockHeldError && error.attempts === 0;
      if (failure === undefined || blocksItself || !(await awaitNextTry(core, call))) throw error;
      call.wait.earlierAttempts = Math.max(call.wait.earlierAttempts, failure.attempts);
    }
  }
}

/** Resolves to true when the next try is due, or to false if none is left. Rejects if it is interrupted. */
export async function awaitNextTry(core: Parts, { name, options, wait }: RetriedCall): Promise<boolean> {
  const { retry, signal } = options;
  if (retry === undefined || wait.retries >= retry.count) return false;

  const closing = core.drain.closingFor(options);
  await sleep(core.system, retry.delayMs, either(closing, signal));
  throwIfInterrupted(closing, name, signal);
  wait.startNextTry();
  return true;
}

/** For how much longer the call keeps asking, not counting the time that its tries take. */
export function patienceLeftMs({ options: { retry }, wait }: Omit<RetriedCall, "name">): number {
  return retry === undefined ? wait.leftMs() : (retry.count - wait.ofCall.retries) * retry.delayMs;
}
