/**
 * Judges the worlds of `address-world.ts`. `planted/nightly/address-rules.test.ts` plants bugs, and expects
 * them to be found here.
 */
import { expect, test } from "vitest";
import { INCIDENT_NAMES, runAddressWorld } from "./address-world.js";

/**
 * The first worlds have one incident each. The others have every pair, on volatile and on durable servers.
 */
function incidentsOf(seed: number): readonly string[] {
  const { length } = INCIDENT_NAMES;
  const indexes = seed < length ? [seed] : [seed, Math.floor(seed / (2 * length))];
  return indexes.map((index) => INCIDENT_NAMES[index % length] as string);
}

export function itJudgesAddressWorlds(worlds: number): void {
  // A wipe only leaves two deployments behind in about one world of ten, so it gets worlds of its own. Even
  // seeds are durable.
  const wipeSeeds = Array.from({ length: Math.ceil(worlds / 10) }, (_, i) => 14 + 2 * i);

  test.each(wipeSeeds)(
    "in world %i, all servers vote again after they were wiped under a lease",
    async (seed) => {
      const wipes = INCIDENT_NAMES.filter((name) => name.includes("wiped"));
      expect(await runAddressWorld(seed, wipes)).toEqual([]);
    },
  );

  test.each(Array.from({ length: worlds }, (_, seed) => seed))(
    "in world %i, the lock has one holder, locking goes on, and the right servers vote",
    async (seed) => {
      expect(await runAddressWorld(seed, incidentsOf(seed))).toEqual([]);
    },
  );
}
