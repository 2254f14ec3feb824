/** Plants one bug for each rule about volatile servers that restart, and expects its incident to go wrong. */
import { expect, test } from "vitest";
import { RESTART_BUGS } from "../restart-bugs.js";
import { failedWith } from "../run-planted.js";

test.for(RESTART_BUGS)("without the rule that $without, a world goes wrong", async ({ edits, history }) => {
  expect(await failedWith(edits, ["test/simulation/restarts.test.ts", "-t", history])).toEqual([history]);
});
