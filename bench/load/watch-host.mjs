/** What a run has cost this host, and whether the host limited it, rather than the servers. */
import { performance } from "node:perf_hooks";
import { rounded } from "../figures.mjs";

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
  const cpuAtStart = process.cpuUsage();
  const busyPercentSoFar = () => Math.round(100 * performance.eventLoopUtilization(atStart).utilization);

  // After the duration, the process mostly waits for the last locks, which would hide how busy it was.
  let busyPercentAtEnd;
  const timer = setTimeout(() => (busyPercentAtEnd = busyPercentSoFar()), durationMs);

  return {
    /** The CPU time covers all threads, and the calls that got no lock. It is null without any lock. */
    report(locks) {
      clearTimeout(timer);
      const busyPercent = busyPercentAtEnd ?? busyPercentSoFar();
      const { user, system } = process.cpuUsage(cpuAtStart);
      const cpuMsPerLock = locks === 0 ? null : rounded((user + system) / 1_000 / locks);
      return { busyPercent, cpuMsPerLock, isBottleneck: busyPercent >= SATURATED_PERCENT };
    },
  };
}
