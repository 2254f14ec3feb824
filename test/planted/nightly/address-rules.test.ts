/** Plants one bug for each rule about addresses, and expects the worlds of `addresses.test.ts` to find it. */
import { expect, test } from "vitest";
import { ADDRESS_BUGS } from "../address-bugs.js";
import { failedWith } from "../run-planted.js";

const SIMULATION = "test/simulation/nightly/addresses.test.ts";

test.each(Object.entries(ADDRESS_BUGS))(
  "without the rule that %s, the simulation fails",
  async (_, edits) => {
    const failed = await failedWith(edits, [SIMULATION, "--bail=1"]);
    expect(failed).not.toEqual([]);
  },
);
