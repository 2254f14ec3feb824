import { onTestFinished } from "vitest";
import { processSystem } from "../../../../src/core/locker/time/system.js";
import { createVirtualTime, type VirtualTime } from "../../../../src/testing/index.js";

/**
 * Gives the library virtual clocks and timers until the test ends. Unlike the `system` option, this leaves a
 * locker its process warnings.
 */
export function useVirtualProcess(): VirtualTime {
  const time = createVirtualTime({ seed: 1, drain: () => new Promise((done) => setImmediate(done)) });
  const real = { ...processSystem };
  Object.assign(processSystem, time.process());
  onTestFinished(() => void Object.assign(processSystem, real));
  return time;
}
