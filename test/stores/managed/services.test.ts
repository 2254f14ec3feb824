/** The imitations that run in CI, and the table that describes all of them. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { PROFILES } from "./profiles.js";
import { describeProfile } from "./works-on.js";

for (const profile of PROFILES) if (profile.runsInCi === true) await describeProfile(profile);

test("the table of managed services claims an imitation for exactly those that have one", () => {
  const page = readFileSync(new URL("../../../docs/backends/README.md", import.meta.url), "utf8");
  const imitated = [...page.matchAll(/^\| (.*?) +\|.*\| imitation +\|$/gm)].map(([, service]) => service);
  expect(imitated.toSorted()).toEqual(PROFILES.map(({ service }) => service).toSorted());
});
