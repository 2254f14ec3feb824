/** Plants each bug in the renewal worker's loading. Its test must then fail. */
import { expect, test } from "vitest";
import { failedWith } from "../run-planted.js";
import { WORKER_BUGS } from "../worker-bugs.js";

const FILES = ["preloader", "renewal-worker", "worker-warning"].map(
  (name) => `unit/core/locker/renewal-worker/${name}.test.ts`,
);

test.each(Object.entries(WORKER_BUGS))("a test fails if %s", async (_, bug) => {
  expect(await failedWith([bug], [...FILES, "-t", bug.test])).not.toEqual([]);
});
