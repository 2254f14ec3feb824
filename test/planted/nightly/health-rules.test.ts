/** Plants each bug in the health of a backend. Its test must then fail. */
import { expect, test } from "vitest";
import { HEALTH_BUGS } from "../health-bugs.js";
import { failedWith } from "../run-planted.js";

const FILE = "test/unit/core/locker/endpoint/health.test.ts";

test.each(Object.entries(HEALTH_BUGS))("a test fails if %s", async (_, bug) => {
  expect(await failedWith([bug], [FILE, "--mode=nightly", "-t", bug.test])).not.toEqual([]);
});
