/** Removes each mechanism that deals with time and load, and expects the test that needs it to fail. */
import { expect, test } from "vitest";
import { OVERLOAD_BUGS } from "../overload-bugs.js";
import { failedWith } from "../run-planted.js";

test.each(Object.entries(OVERLOAD_BUGS))(
  "without the rule that %s, a test fails",
  async (_, { needs: [file, name = "."], ...edit }) => {
    const only = [file, `--testNamePattern=${name}`, "--bail=1"];
    expect(await failedWith([edit], only)).not.toEqual([]);
  },
);
