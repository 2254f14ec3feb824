/**
 * The one source of time for lockers, backends and guards. Fake timers in an application's tests don't affect
 * it. If a backend followed them and the locker didn't, a lock would expire under a valid lease.
 */
import timers from "node:timers";

const realPerformance = unfaked(globalThis, "performance");
const RealDate = unfaked(globalThis, "Date");
// A test runner's DOM replaces the global timers with a browser's, which have no `unref`.
const startTimeout = unfaked(timers, "setTimeout");
const stopTimeout = unfaked(timers, "clearTimeout");
const startInterval = unfaked(timers, "setInterval");
const startImmediate = unfaked(timers, "setImmediate");
const startTick = unfaked(process, "nextTick");

export const realTime = {
  monotonicMs: (): number => realPerformance.now(),
  wallMs: (): number => RealDate.now(),
  setTimeout: (run: () => void, delayMs: number): NodeJS.Timeout => startTimeout(run, delayMs),
  setInterval: (run: () => void, everyMs: number): NodeJS.Timeout => startInterval(run, everyMs),
  /** Also stops an interval. */
  clearTimeout: (timer: NodeJS.Timeout | undefined): void => stopTimeout(timer),
  setImmediate: (run: () => void): void => void startImmediate(run),
  sleep: (ms: number): Promise<void> => new Promise((resolve) => void startTimeout(resolve, ms)),
  nextTick: (run: () => void): void => startTick(run),
};

/**
 * Call this at import, since a test may install fakes later. If it already has: Jest, Vitest and Sinon all
 * use `@sinonjs/fake-timers`, whose fakes point to a clock that keeps the originals.
 */
export function unfaked<Owner, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  const fake = owner[name] as { readonly clock?: Record<string, Owner[Name]> } | undefined;
  return fake?.clock?.[`_${name}`] ?? owner[name];
}
