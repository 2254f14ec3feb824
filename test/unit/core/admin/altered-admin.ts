import type { MemoryBackend } from "../../../../src/backends/memory.js";
import { BackendError, createLocker, type Locker } from "../../../../src/index.js";
import type { Stage } from "../locker/stage.js";

type MemoryStore = ReturnType<MemoryBackend["open"]>;

/** The admin of a new client, for which `alter` replaces some methods of b1's store. */
export function alteredAdmin(
  stage: Stage,
  alter: (store: MemoryStore) => Partial<MemoryStore>,
): Locker["admin"] {
  const [first, ...others] = stage.memoryBackends as readonly [MemoryBackend, ...MemoryBackend[]];
  const open: MemoryBackend["open"] = (deployment) => {
    const store = first.open(deployment);
    return { ...store, ...alter(store) };
  };
  const backends = [{ ...first, open }, ...others];
  return createLocker({ backends, maxValidityMs: 60_000, system: stage.time.process() }).admin;
}

export function failWith(code: BackendError["code"]): Promise<never> {
  return Promise.reject(new BackendError(code, { backend: "b1", detail: "a test says so" }));
}
