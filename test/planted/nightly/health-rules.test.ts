/** Plants each bug in the health of a backend. Its test must then fail. */
import { expect, test } from "vitest";
import { HEALTH_BUGS } from "../health-bugs.js";
import { failedWith } from "../run-planted.js";

const FILES = ["unit/core/locker/endpoint/health.test.ts", "unit/core/locker/nightly/health.test.ts"];

test.each(Object.entries(HEALTH_BUGS))("a test fails if %s", async (_, bug) => {
  expect(await failedWith([bug], [...FILES, "-t", bug.test])).not.toEqual([]);
});
