import type { Locker } from "quorum-lock";

type Step = (signal: AbortSignal) => Promise<void>;

// #region stop
export function runSteps(locker: Locker, stopping: AbortSignal, steps: Step[]) {
  return locker.withLock("import", { signal: stopping }, async (lease) => {
    for (const step of steps) {
      stopping.throwIfAborted(); // aborts on SIGTERM
      await step(lease.signal); // aborts if the drain runs out, or the lock is lost
    }
  });
}
// #endregion
