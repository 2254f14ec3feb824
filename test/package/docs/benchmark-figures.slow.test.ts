/** The statistics behind the tables of the benchmarks. */
import { expect, test } from "vitest";
import { cellText, summaryOf } from "../../../bench/figures.mjs";
import { compare } from "../../../bench/measure.mjs";
import { isNoisy, noiseOf } from "../../../bench/noise.mjs";

/** A subject that takes these times, one in each round. The first is that of the warm-up. */
const taking =
  (...ms: number[]) =>
  async (round: number) => ({ times: ms.slice(round, round + 1) });

test("a ratio is the quotient of the printed figures, whichever rounds were slow", async () => {
  const subjects = { ours: taking(99, 2, 3, 5.704, 6, 9), theirs: taking(99, 4, 5.706, 9, 12, 3) };
  const { summary, ratio } = await compare(subjects, { rounds: 5 });
  const cells = [summary("ours", "times"), summary("theirs", "times"), ratio("ours", "theirs", "times")];
  expect(cells.map(cellText)).toEqual(["5.7 (3–6)", "5.71 (4–9)", "0.998 (0.333–1.5)"]);
});

test("a tail covers all rounds, but not the warm-up", async () => {
  const { tail } = await compare({ ours: taking(99, 1, 50, 1) }, { rounds: 3 });
  expect(tail("ours", 0.99)).toBe(50);
});

test("one odd round in five doesn't make a median noisy, but two do", () => {
  expect(isNoisy(summaryOf([10, 11, 90, 10, 12]))).toBe(false);
  expect(isNoisy(summaryOf([10, 11, 90, 10, 20]))).toBe(true);
});

test("a run is too noisy if many of its medians are, or if the machine is busy", () => {
  const steady = ["a", { median: 10, low: 9, high: 12 }, { ratio: 1, low: 0.75, high: 1.33 }];
  const noisy = ["b", { median: 10, low: 8, high: 20 }, null];
  expect(noiseOf([steady, steady, steady, noisy], 5)).toEqual([]);
  expect(noiseOf([steady, steady, noisy], 5)).toEqual(["1 of 3 medians varied too much between rounds"]);
  expect(noiseOf([steady], 50)).toEqual(["other programs used 50% of the CPUs"]);
});
