/**
 * Gives each test file modules of its own where files share a process. Otherwise state, mocks and hooks of a
 * module would reach the next file, or be missing there. Packages stay loaded.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { afterAll, beforeAll, vi } from "vitest";

vi.resetModules();

// A job on a simulated host that has crashed never returns, so its AsyncLocalStorage stays enabled. Before Node 24, each of
// those slows down every promise in the process, including those of all later files.
const used = new Set<AsyncLocalStorage<unknown>>();
const { prototype } = AsyncLocalStorage;
const run = Reflect.get(prototype, "run");

beforeAll(() => {
  prototype.run = function (this: AsyncLocalStorage<unknown>, ...args: unknown[]): unknown {
    used.add(this);
    return Reflect.apply(run, this, args);
  };
});

afterAll(() => {
  prototype.run = run;
  for (const storage of used) storage.disable();
});
