/**
 * Judges the worlds of `restart-world.ts`. `test/mutants/lists/membership.ts` plants bugs, and expects
 * them to be found here.
 */
import { describe, expect, test } from "vitest";
import { INCIDENTS, runRestartWorld, type Incident } from "./restart-world.js";

function itJudgesRestartWorlds(worlds: number): void {
  test.for(Object.keys(INCIDENTS) as Incident[])("%s", async (incident) => {
    for (let seed = 1; seed <= worlds; seed++) {
      const wrong = await runRestartWorld(incident, seed);
      expect(wrong, `seed ${seed}: ${wrong.join("; ")}`).toEqual([]);
    }
  });
}

itJudgesRestartWorlds(1);
describe("in more worlds", { tags: ["nightly"] }, () => itJudgesRestartWorlds(60));
