/**
 * Judges the worlds of `maintenance-world.ts`. `test/mutants/lists/membership.ts` plants bugs, and
 * expects them to be found here.
 */
import { expect, test } from "vitest";
import { runMaintenanceWorld } from "./maintenance-world.js";

const WORLDS = 60;
const WORLDS_IN_CI = 3;

for (let seed = 1; seed <= WORLDS; seed++) {
  test(
    `in world ${seed}, routine maintenance costs only its outage, and no failover gives two holders`,
    { tags: seed <= WORLDS_IN_CI ? [] : ["nightly"] },
    async () => {
      expect(await runMaintenanceWorld(seed)).toEqual([]);
    },
  );
}
