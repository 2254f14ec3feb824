/** One caller that repeats one operation, timed by benchmark.js. */
import Benchmark from "benchmark";

/**
 * Resolves to the mean duration of the operation in each sample, in microseconds. benchmark.js chooses how
 * many calls make a sample of at least `sampleMs`.
 * @param {() => PromiseLike<unknown>} operation @param {{ samples: number, sampleMs: number }} plan
 * @returns {Promise<number[]>}
 */
export function repeat(operation, { samples, sampleMs }) {
  return new Promise((resolve, reject) => {
    const benchmark = new Benchmark({
      defer: true,
      minSamples: samples,
      minTime: sampleMs / 1_000,
      // It stops as soon as it has its samples.
      maxTime: Number.MIN_VALUE,
      fn: (deferred) => void operation().then(() => deferred.resolve(), reject),
      onComplete: () => resolve(benchmark.stats.sample.map((seconds) => seconds * 1e6)),
    });
    benchmark.run();
  });
}
