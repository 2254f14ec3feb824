/** Plants each bug in `quorum-lock run`. The properties must find it. */
import { expect, test } from "vitest";
import { failedWith } from "../run-planted.js";
import { RUN_BUGS } from "../run-bugs.js";

test.each(Object.entries(RUN_BUGS))("a property fails if %s", async (_, edit) => {
  const only = [
    "test/unit/operator/cli/run/slow/properties.test.ts",
    "--mode=nightly",
    "--tags-filter=nightly",
  ];
  expect(await failedWith([edit], only)).not.toEqual([]);
});
