/** Decides whether a run can be believed. */
import { cpus } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "./figures.mjs";

export const NOISE_LIMITS = {
  /**
   * A median's upper quartile divided by its lower one. Beyond this, it would hide a typical difference
   * between two locks.
   */
  spread: 1.5,
  /** Among dozens of medians, a few are noisy by chance. Those are published, and their spread shows it. */
  noisyPercent: 25,
  /** A steady load slows down all rounds alike, so no spread reveals it. */
  busyPercent: 25,
};
const CPU_SAMPLES = 5;
const CPU_SAMPLE_MS = 150;

/**
 * @param {import("./tools.mjs").Table["rows"]} rows @param {number} busyPercent
 * @returns {string[]} the reasons why the run is too noisy, if any
 */
export function noiseOf(rows, busyPercent) {
  const summaries = rows.flat().filter(isSummary);
  const noisy = summaries.filter(isNoisy);

  const reasons = [];
  if (100 * noisy.length > NOISE_LIMITS.noisyPercent * summaries.length)
    reasons.push(`${noisy.length} of ${summaries.length} medians varied too much between rounds`);
  if (busyPercent > NOISE_LIMITS.busyPercent)
    reasons.push(`other programs used ${Math.round(busyPercent)}% of the CPUs`);
  return reasons;
}

/** @param {import("./figures.mjs").Cell} cell */
export function isNoisy(cell) {
  return isSummary(cell) && cell.high > NOISE_LIMITS.spread * cell.low;
}

/**
 * How busy the CPUs are while we do nothing. The load average wouldn't do, because it remembers the previous
 * case.
 */
export async function measureBusyPercent() {
  const samples = [];
  while (samples.length < CPU_SAMPLES) {
    const [startedAt, before] = [performance.now(), busyMsPerCpu()];
    await sleep(CPU_SAMPLE_MS);
    samples.push((100 * (busyMsPerCpu() - before)) / (performance.now() - startedAt));
  }
  // The kernel counts in ticks, so a sample can overshoot.
  return Math.min(100, median(samples));
}

function busyMsPerCpu() {
  const all = cpus();
  return all.reduce((total, { times }) => total + times.user + times.nice + times.sys, 0) / all.length;
}

function isSummary(cell) {
  return cell?.median !== undefined;
}
