/** Finds out whether something keeps the async context of a finished request alive. */
import { AsyncLocalStorage } from "node:async_hooks";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { eventually } from "./kit.js";

interface Requests extends Disposable {
  /** Runs `handle` in a context of its own. */
  run<T>(name: string, handle: () => Promise<T>): Promise<T>;
  /** Resolves when the garbage collector has freed all contexts, or rejects with the names of the others. */
  collected(): Promise<unknown>;
}

export function trackRequests(): Requests {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const storage = new AsyncLocalStorage<{ readonly name: string }>();
  const contexts: WeakRef<{ readonly name: string }>[] = [];

  return {
    async run(name, handle) {
      const context = { name };
      contexts.push(new WeakRef(context));
      return storage.run(context, handle);
    },
    collected: () =>
      eventually("every context to be collected", async () => {
        collect();
        const alive = contexts.flatMap((each) => each.deref()?.name ?? []);
        if (alive.length > 0) throw new Error(`still alive: ${alive.join(", ")}`);
      }),
    [Symbol.dispose]: () => storage.disable(),
  };
}
