import { describe } from "vitest";
import { itHoldsInRandomScenarios } from "./random.cases.js";

itHoldsInRandomScenarios("lists", 100);
describe("in more scenarios", { tags: ["nightly"] }, () => itHoldsInRandomScenarios("lists", 500));
