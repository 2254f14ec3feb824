/**
 * Judges the worlds of `restart-world.ts`. `planted/nightly/stamp-rules.test.ts` plants bugs, and expects
 * them to be found here.
 */
import { expect, test } from "vitest";
import { INCIDENTS, runRestartWorld, type Incident } from "./restart-world.js";

export function itJudgesRestartWorlds(worlds: number): void {
  test.for(Object.keys(INCIDENTS) as Incident[])("%s", async (incident) => {
    for (let seed = 1; seed <= worlds; seed++) {
      const wrong = await runRestartWorld(incident, seed);
      expect(wrong, `seed ${seed}: ${wrong.join("; ")}`).toEqual([]);
    }
  });
}
