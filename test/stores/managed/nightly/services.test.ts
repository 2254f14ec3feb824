/** The imitations that CI has no time for. */
import { PROFILES } from "../profiles.js";
import { describeProfile } from "../works-on.js";

for (const profile of PROFILES) if (profile.runsInCi !== true) await describeProfile(profile);
