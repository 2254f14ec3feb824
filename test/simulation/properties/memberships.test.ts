import { describe } from "vitest";
import { itHoldsInRandomScenarios } from "./random.cases.js";

itHoldsInRandomScenarios("memberships", 100);
describe("in more scenarios", { tags: ["nightly"] }, () => itHoldsInRandomScenarios("memberships", 500));
