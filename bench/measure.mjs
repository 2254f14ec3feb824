/**
 * The method that every benchmark uses: run cycles for a fixed time, let the subjects take turns, and report
 * medians across rounds.
 */
import { randomInt } from "node:crypto";
import { performance } from "node:perf_hooks";
import { median, quantile, ratioOf, summaryOf } from "./figures.mjs";

/**
 * What a subject did in one turn. `times` are those of its cycles, in microseconds.
 * @typedef {{ p50: number, times: number[], perSecond: number }} Run
 */

/**
 * Repeats a cycle for `ms`, with `atOnce` running concurrently. Each cycle gets a number that is unique in
 * this process. Rejects if a cycle fails.
 * @param {(number: number) => unknown} cycle @param {{ ms: number, atOnce?: number }} plan
 * @returns {Promise<Run>}
 */
export async function measure(cycle, { ms, atOnce = 1 }) {
  const times = [];
  const start = performance.now();
  const repeat = async () => {
    do {
      const from = performance.now();
      await cycle(next++);
      times.push((performance.now() - from) * 1_000);
    } while (performance.now() - start < ms);
  };
  await Promise.all(Array.from({ length: atOnce }, repeat));
  const seconds = (performance.now() - start) / 1_000;
  return { p50: median(times), times, perSecond: times.length / seconds };
}

let next = 0;

/**
 * Runs every subject once per round. The order is random, because a turn inherits warm caches and background
 * work from the previous one. An extra first round is discarded as a warm-up, unless `warmUp` is false.
 * @template {Record<string, number | number[]>} T
 * @param {Readonly<Record<string, (round: number) => Promise<T>>>} subjects
 * @param {{ rounds: number, warmUp?: boolean }} plan
 */
export async function compare(subjects, { rounds, warmUp = true }) {
  const names = Object.keys(subjects);
  /** @type {Record<string, T[]>} */
  const runs = Object.fromEntries(names.map((name) => [name, []]));
  for (let round = warmUp ? 0 : 1; round <= rounds; round++) {
    for (const name of shuffled(names)) {
      const run = await subjects[name](round);
      if (round > 0) runs[name].push(run);
    }
  }

  const valuesOf = (name, field) => runs[name].flatMap((run) => run[field]);
  const summary = (name, field) => summaryOf(valuesOf(name, field));
  return {
    /** The median over the rounds. */
    of: (name, field) => median(valuesOf(name, field)),
    /** The same with its spread, for the main figure of a row. */
    summary,
    ratio: (name, other, field) => ratioOf(summary(name, field), summary(other, field)),
    /**
     * A quantile of the times of all rounds together. In a single short turn, it would just be the maximum.
     */
    tail: (name, share) => quantile(valuesOf(name, "times"), share),
  };
}

function shuffled(items) {
  const left = [...items];
  return items.flatMap(() => left.splice(randomInt(left.length), 1));
}
