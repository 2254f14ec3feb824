/** Tells whether this host limited a run, rather than the servers. */
import { performance } from "node:perf_hooks";

/**
 * A process that waits for slow servers is idle. One that is this busy hardly waits for them at all, so calls
 * and replies queue up inside it, and faster servers would change little.
 */
const SATURATED_PERCENT = 90;

/**
 * Measures how busy the event loop is from now on. Unlike CPU time, that includes the time in which this
 * process had work to do, but other programs had the CPUs.
 */
export function watchHost(durationMs) {
  const atStart = performance.eventLoopUtilization();
  const busyPercentSoFar = () => Math.round(100 * performance.eventLoopUtilization(atStart).utilization);

  // After the duration, the process mostly waits for the last locks, which would hide how busy it was.
  let busyPercentAtEnd;
  const timer = setTimeout(() => (busyPercentAtEnd = busyPercentSoFar()), durationMs);

  return {
    report() {
      clearTimeout(timer);
      const busyPercent = busyPercentAtEnd ?? busyPercentSoFar();
      return { busyPercent, isBottleneck: busyPercent >= SATURATED_PERCENT };
    },
  };
}
