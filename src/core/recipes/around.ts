/** Passes values from a callback to the calls inside of it, for the recipes that must know of nesting. */
import { AsyncLocalStorage } from "node:async_hooks";

/** Shared by all lockers and recipes, because each storage slows down every promise in the process. */
const around = new AsyncLocalStorage<ReadonlyMap<object, unknown>>();

/** Finds what an enclosing call stored under `place`. */
export function foundAround(place: object): unknown {
  return around.getStore()?.get(place);
}

/** Runs `callback` so that calls inside of it find `value`. */
export function runAround<T>(place: object, value: unknown, callback: () => T): T {
  return around.run(new Map(around.getStore()).set(place, value), callback);
}
