/**
 * Judges the worlds of `maintenance-world.ts`. `planted/nightly/maintenance-rules.test.ts` plants bugs, and
 * expects them to be found here.
 */
import { expect, test } from "vitest";
import { runMaintenanceWorld } from "./maintenance-world.js";

export function itJudgesMaintenanceWorlds(worlds: number): void {
  test.each(Array.from({ length: worlds }, (_, i) => i + 1))(
    "in world %i, routine maintenance costs only its outage, and no failover gives two holders",
    async (seed) => {
      expect(await runMaintenanceWorld(seed)).toEqual([]);
    },
  );
}
