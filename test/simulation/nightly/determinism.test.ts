import { describe } from "vitest";
import { itIsDeterministicIn, PROFILE_NAMES } from "../determinism.js";

describe("a seed", () => itIsDeterministicIn(PROFILE_NAMES));
