/** Plants each bug that `npm test` must find. Its test must then fail. */
import { expect, test } from "vitest";
import { CORE_BUGS } from "../core-bugs.js";
import { failedWith } from "../run-planted.js";

test.each(Object.entries(CORE_BUGS))("a core test fails if %s", async (_, bug) => {
  const [file, title] = bug.needs;
  expect(await failedWith([bug], [file, "-t", title])).not.toEqual([]);
});
