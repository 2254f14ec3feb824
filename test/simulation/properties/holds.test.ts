import { describe } from "vitest";
import { itHoldsInRandomScenarios } from "./random.cases.js";

itHoldsInRandomScenarios("holds", 100);
describe("in more scenarios", { tags: ["nightly"] }, () => itHoldsInRandomScenarios("holds", 2_000));
