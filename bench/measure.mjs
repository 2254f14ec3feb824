/**
 * The method that every benchmark uses: run cycles for a fixed time, let the subjects take turns, and report
 * medians across rounds.
 */
import { performance } from "node:perf_hooks";

/**
 * What a subject did in one turn. Times are in microseconds; `cpu` is the processor time of a cycle.
 * @typedef {{ p50: number, p99: number, perSecond: number, cpu: number, cycles: number, failed: number }} Run
 */

/**
 * Repeats a cycle for `ms`, with `atOnce` running concurrently. Each cycle gets a number that is unique in this
 * process. Rejects if a cycle fails, unless `mayFail` is set.
 * @param {(number: number) => unknown} cycle @param {{ ms: number, atOnce?: number, mayFail?: boolean }} plan
 * @returns {Promise<Run>}
 */
export async function measure(cycle, { ms, atOnce = 1, mayFail = false }) {
  const times = [];
  let failed = 0;
  const cpuBefore = process.cpuUsage();
  const start = performance.now();
  const repeat = async () => {
    do {
      const from = performance.now();
      try {
        await cycle(next++);
      } catch (error) {
        if (!mayFail) throw error;
        failed++;
      }
      times.push((performance.now() - from) * 1_000);
    } while (performance.now() - start < ms);
  };
  await Promise.all(Array.from({ length: atOnce }, repeat));
  const seconds = (performance.now() - start) / 1_000;
  const { user, system } = process.cpuUsage(cpuBefore);
  const cycles = times.length;
  return {
    p50: quantile(times, 0.5),
    p99: quantile(times, 0.99),
    perSecond: cycles / seconds,
    cpu: (user + system) / cycles,
    cycles,
    failed: failed / cycles,
  };
}

let next = 0;

/**
 * Runs every subject once per round. The order varies, because each subject benefits from caches that the previous
 * one warmed. An extra first round is discarded as a warm-up, unless `warmUp` is false.
 * @template {Record<string, number>} T
 * @param {Readonly<Record<string, (round: number) => Promise<T>>>} subjects
 * @param {{ rounds: number, warmUp?: boolean }} plan
 */
export async function compare(subjects, { rounds, warmUp = true }) {
  const names = Object.keys(subjects);
  /** @type {Record<string, T[]>} */
  const runs = Object.fromEntries(names.map((name) => [name, []]));
  for (let round = warmUp ? 0 : 1; round <= rounds; round++) {
    for (let i = 0; i < names.length; i++) {
      const name = names[(i + round) % names.length];
      const run = await subjects[name](round);
      if (round > 0) runs[name].push(run);
    }
  }
  return {
    /** The median over the rounds. */
    of: (name, field) => median(runs[name].map((run) => run[field])),
    /** The median ratio between two subjects within the same round. */
    ratio: (name, other, field) => median(runs[name].map((run, i) => run[field] / runs[other][i][field])),
  };
}

/** @param {readonly number[]} values */
export function median(values) {
  return quantile(values, 0.5);
}

/** @param {readonly number[]} values @param {number} share */
export function quantile(values, share) {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

/** Rounds to three significant digits, which is already more than a second run would reproduce. */
export function rounded(figure) {
  return Number(figure.toPrecision(3));
}
