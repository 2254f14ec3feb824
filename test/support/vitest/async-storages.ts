import { AsyncLocalStorage } from "node:async_hooks";

/**
 * Returns a function that disables every AsyncLocalStorage that has been used since this call.
 *
 * A job on a simulated host that has crashed never returns, so its storage stays enabled. Before Node 24,
 * each of those slows down every later promise in the process.
 */
export function trackAsyncStorages(): () => void {
  const used = new Set<AsyncLocalStorage<unknown>>();
  const { prototype } = AsyncLocalStorage;
  const run = Reflect.get(prototype, "run");

  prototype.run = function (this: AsyncLocalStorage<unknown>, ...args: unknown[]): unknown {
    used.add(this);
    return Reflect.apply(run, this, args);
  };
  return () => {
    prototype.run = run;
    for (const storage of used) storage.disable();
  };
}
