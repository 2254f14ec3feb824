/** The imitations that run in CI, and the list of all of them. */
import { expect, test } from "vitest";
import { IMITATED_SERVICES } from "../../../scripts/tested-versions.mjs";
import { PROFILES } from "./profiles.js";
import { describeProfile } from "./works-on.js";

for (const profile of PROFILES) if (profile.runsInCi === true) await describeProfile(profile);

test("the docs claim an imitation for exactly the services that have one", () => {
  expect(IMITATED_SERVICES.toSorted()).toEqual(PROFILES.map(({ service }) => service).toSorted());
});
