/** Judges the worlds of `address-world.ts`. `nightly/address-rules.test.ts` plants bugs, and expects them to be found here. */
import { expect, test } from "vitest";
import { INCIDENT_NAMES, runAddressWorld } from "./address-world.js";

const WORLDS = Number(
  process.env["QUORUM_LOCK_ADDRESS_WORLDS"] ?? (process.env["QUORUM_LOCK_NIGHTLY"] === "1" ? 256 : 4),
);

/** Four worlds have every incident once. Later worlds have all other pairs, on durable and on volatile servers. */
function incidentsOf(seed: number): readonly string[] {
  const { length } = INCIDENT_NAMES;
  const round = Math.floor(seed / 4);
  const first = 2 * seed + Math.floor(round / 2);
  return [first, first + 1 + Math.floor(round / 4)].map((index) => INCIDENT_NAMES[index % length] as string);
}

test.each(Array.from({ length: WORLDS }, (_, seed) => seed))(
  "in world %i, the lock has one holder, locking goes on, and the right servers vote",
  async (seed) => {
    expect(await runAddressWorld(seed, incidentsOf(seed))).toEqual([]);
  },
);
